cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1]}
  beta: {links: [10.0.0.2, 10.0.1.2]}
  gamma: {links: [10.0.0.3, 10.0.1.3]}
  delta: {links: [10.0.0.4, 10.0.1.4]}
heartbeat: {deadtime: 1s, initdead: 5s}
fencing:
  alpha: {agent: command, command: /usr/local/sbin/off-alpha, timeout: 10s}
  beta: {agent: command, command: /usr/local/sbin/off-beta, timeout: 10s}
  gamma: {agent: command, command: /usr/local/sbin/off-gamma, timeout: 10s}
  delta: {agent: command, command: /usr/local/sbin/off-delta, timeout: 10s}
fencing_delay: 12s
services:
  pg: {agent: pgsql, datadir: /srv/pg, sync: required, wait_for: one, asynchronous: delta, never_promote: delta, timeouts: {start: 10s, stop: 10s, status: 5s}}
groups:
  rw: {follow: pg primary, resources: [vip: {address: 10.0.0.100/24, timeouts: {start: 10s, stop: 10s, status: 5s}}]}
  ro: {follow: pg standby, resources: [vip: {address: 10.0.0.101/24, timeouts: {start: 10s, stop: 10s, status: 5s}}]}
