cluster: x
nodes: {a: {links: [10.0.0.1]}, b: {links: [10.0.0.2]}}
fencing: none
services:
  ora: {agent: oracle-role, roles: {snapshot-standby: none}}
  pg: {agent: pgsql-role, kind: managed}
  unit: {agent: systemd:postgresql, kind: observed}
  promoted: {agent: ocf:heartbeat:pgsql}
  mine: {observe: {user: db}, rise: 0}
  both: {observe: /bin/role, agent: pgsql-role}
  any: {observe: /bin/role}
groups:
  misspelt: {follow: ora primray, resources: [vip: 10.0.0.3/24]}
  renamed: {follow: ora standby, otherwise: snapshot-standby, resources: [vip: 10.0.0.4/24]}
  waits: {follow: promoted primary, resources: [vip: 10.0.0.5/24]}
  fine: {follow: any leader, resources: [vip: 10.0.0.6/24], after_start: {comand: x}}
  inside: {resources: [pgsql-role, vip: 10.0.0.7/24]}
