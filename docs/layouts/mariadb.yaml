cluster: shop
nodes:
  alpha: {links: [192.0.2.11, 10.0.0.1]}
  beta: {links: [192.0.2.12, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
services:
  db:
    agent: mysql
    datadir: /var/lib/mysql
    socket: /run/mysqld/mysqld.sock
    password_file: /etc/crm/mariadb.password
groups:
  writers: {follow: db primary, reset_connections: always, needs: [uplink], resources: [vip: 192.0.2.100/24]}
checks:
  uplink: {ping: 192.0.2.254, timeout: 1s}   # the clients' router
