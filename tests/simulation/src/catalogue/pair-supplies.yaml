cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1]}
  beta: {links: [10.0.0.2, 10.0.1.2]}
heartbeat: {deadtime: 1s, initdead: 5s}
fencing:
  # The second supply of alpha was forgotten, so only its BMC shows that the outlet is not enough.
  alpha:
    - {agent: fence_apc, ip: 10.1.0.11, plug: 1, supply: a, timeout: 10s}
    - {agent: fence_redfish, ip: 10.1.0.1, timeout: 10s}
  beta:
    - all:
        - {agent: fence_apc, ip: 10.1.0.11, plug: 2, supply: a, timeout: 10s}
        - {agent: fence_apc, ip: 10.1.0.12, plug: 2, supply: b, timeout: 10s}
    - {agent: fence_redfish, ip: 10.1.0.2, timeout: 10s}
fencing_delay: 12s
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - ocf:rehearsal:disk: {name: disk, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
  files:
    prefer: [beta, alpha]
    resources:
      - ocf:rehearsal:nfs: {name: nfs, interval: 5s, timeouts: {start: 8s, stop: 8s, status: 4s}}
