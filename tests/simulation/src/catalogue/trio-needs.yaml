cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1]}
  beta: {links: [10.0.0.2, 10.0.1.2]}
  gamma: {links: [10.0.0.3, 10.0.1.3]}
heartbeat: {deadtime: 1s, initdead: 5s}
fencing:
  alpha: {agent: command, command: /usr/local/sbin/off-alpha, timeout: 10s}
  beta: {agent: command, command: /usr/local/sbin/off-beta, timeout: 10s}
  gamma: {agent: command, command: /usr/local/sbin/off-gamma, timeout: 10s}
fencing_delay: 12s
checks:
  # With a fall of 1, no node has a failed probe to report before its verdict changes.
  uplink: {ping: 10.0.0.254, interval: 2s, timeout: 1s, rise: 1, fall: 1}
  storage: {tcp: "10.0.0.253:3260", interval: 1s, timeout: 1s, rise: 2, fall: 3}
services:
  proxy:
    agent: ocf:rehearsal:proxy
    kind: everywhere
    interval: 5s
    timeouts: {start: 8s, stop: 8s, status: 4s}
    check: {tcp: "127.0.0.1:80", interval: 1s, timeout: 500ms}
groups:
  db:
    needs: [storage]
    on_need_failure: stop
    prefer: [alpha, beta]
    resources:
      - ocf:rehearsal:disk: {name: disk, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
      - ocf:rehearsal:mysql: {name: mysql, check: {tcp: "127.0.0.1:3306"}, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
  reports:
    needs: [uplink]
    runs_with: [db]
    resources:
      - ocf:rehearsal:address: {name: address, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
  front:
    needs: [proxy, uplink]
    prefer: [beta, gamma]
    resources:
      - ocf:rehearsal:vip: {name: vip, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
