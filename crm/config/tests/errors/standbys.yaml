cluster: x
nodes: {a: {links: [10.0.0.1]}, b: {links: [10.0.0.2]}, c: {links: [10.0.0.3]}}
fencing: none
services:
  unknown: {agent: pgsql, datadir: /srv/1, port: 5001, nodes: [a, b], prefer: c}
  barred: {agent: pgsql, datadir: /srv/2, port: 5002, prefer: c, asynchronous: c, wait_for: one}
  homeless: {agent: pgsql, datadir: /srv/3, port: 5003, failback: auto}
  holder: {agent: pgsql, datadir: /srv/4, port: 5004, wait_for: one, never_promote: c}
  blocked: {agent: pgsql, datadir: /srv/5, port: 5005, sync: required, asynchronous: [b, c]}
  alone: {agent: pgsql, datadir: /srv/6, port: 5006, never_promote: [b, c], failback_delay: 5s}
  nobody: {agent: pgsql, datadir: /srv/7, port: 5007, never_promote: [a, b, c]}
