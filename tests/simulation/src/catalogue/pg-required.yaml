cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1], watchdog: /dev/watchdog}
  beta: {links: [10.0.0.2, 10.0.1.2], watchdog: /dev/watchdog}
heartbeat: {deadtime: 1s, initdead: 5s, watchdog: 4s}
witness: 10.0.0.99
fencing: none
services:
  pg: {agent: pgsql, datadir: /srv/pg, sync: required, timeouts: {start: 10s, stop: 10s, status: 5s}}
groups:
  rw: {follow: pg primary, resources: [vip: {address: 10.0.0.100/24, timeouts: {start: 10s, stop: 10s, status: 5s}}]}
  ro: {follow: pg standby, otherwise: primary, resources: [vip: {address: 10.0.0.101/24, timeouts: {start: 10s, stop: 10s, status: 5s}}]}
