# Two databases on two machines, each the other's backup. Each has its own volume, server, address and port; when a machine
# dies, the other runs both.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
groups:
  db1:
    prefer: [alpha, beta]
    failback: auto
    reset_connections: always
    needs: [uplink]
    resources:
      - drbd: drbd0
      - filesystem: {device: /dev/drbd0, at: /data1, type: ext4}
      - mysql: {datadir: /data1/mysql, mount: /data1, config: /data1/my.cnf, port: 3306}
      - vip: 192.168.123.170/24
  db2:
    prefer: [beta, alpha]
    failback: manual
    reset_connections: always
    needs: [uplink]
    resources:
      - drbd: drbd1
      - filesystem: {device: /dev/drbd1, at: /data2, type: ext4}
      - mysql: {datadir: /data2/mysql, mount: /data2, config: /data2/my.cnf, port: 3307}
      - vip: 192.168.123.171/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
