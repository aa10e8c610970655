cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1]}
  beta: {links: [10.0.0.2, 10.0.1.2]}
heartbeat: {deadtime: 1s, initdead: 5s}
fencing: none
checks:
  uplink: {ping: 10.0.0.254, interval: 1s, timeout: 500ms, rise: 2, fall: 2}
services:
  proxy:
    agent: ocf:rehearsal:proxy
    kind: everywhere
    interval: 5s
    timeouts: {start: 8s, stop: 8s, status: 4s}
    check: {tcp: "127.0.0.1:80", interval: 1s, timeout: 500ms}
groups:
  front:
    needs: [proxy, uplink]
    prefer: [alpha, beta]
    failback: auto
    failback_delay: 3s
    resources:
      - ocf:rehearsal:vip: {name: vip, stateless: true, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
