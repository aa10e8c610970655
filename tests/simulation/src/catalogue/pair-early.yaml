cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1], watchdog: /dev/watchdog}
  beta: {links: [10.0.0.2, 10.0.1.2], watchdog: /dev/watchdog}
heartbeat: {deadtime: 1s, initdead: 5s, watchdog: 4s, tolerated_pause: 1s}
witness: 10.0.0.99
fencing: none
groups:
  db:
    prefer: [alpha, beta]
    early_takeover: true
    resources:
      - drbd: {name: data, drbd_resource: r0, timeouts: {start: 8s, stop: 8s, status: 4s}}
      - drbd: {name: logs, drbd_resource: r1, timeouts: {start: 8s, stop: 8s, status: 4s}}
      - ocf:rehearsal:mysql: {name: mysql, timeouts: {start: 8s, stop: 8s, status: 4s}}
      - vip: {address: 10.0.0.100/24, timeouts: {start: 8s, stop: 8s, status: 4s}}
  files:
    prefer: [beta, alpha]
    early_takeover: true
    resources:
      - drbd: {name: files, drbd_resource: r2, timeouts: {start: 8s, stop: 8s, status: 4s}}
      - ocf:rehearsal:nfs: {name: nfs, timeouts: {start: 8s, stop: 8s, status: 4s}}
