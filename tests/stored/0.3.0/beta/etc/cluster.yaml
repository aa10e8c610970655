cluster: lab
nodes:
  alpha: {links: [10.77.0.1]}
  beta: {links: [10.77.0.2]}
heartbeat: {keepalive: 100ms, warntime: 400ms, deadtime: 1s, initdead: 5s}
fencing: none
services:
  pg:
    agent: pgsql
    datadir: /tmp/crm-laboratory-32278-0/postgresql/main
    replicator: replicator
    passfile: /tmp/crm-laboratory-32278-0/postgresql/.pgpass
groups:
  web:
    prefer: [alpha, beta]
    resources: [vip: 10.77.0.102/24]
  mail:
    resources: [vip: 10.77.0.103/24]
operators: [somebody]
