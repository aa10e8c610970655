# Two Oracle instances on two machines, each the other's backup. Control files, data, redo logs, spfile and password file all
# lie on the instance's volume; SID, db_name and paths are the same on both machines.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
groups:
  test01:
    prefer: [alpha, beta]
    reset_connections: always
    needs: [uplink]
    resources:
      - drbd: drbd0
      - filesystem: {device: /dev/drbd0, at: /data1, type: ext4}
      - oracle: {sid: TEST01, mount: /data1, timeouts: {start: 5m, stop: 5m}}
      - vip: 192.168.123.170/24
  test02:
    prefer: [beta, alpha]
    reset_connections: always
    needs: [uplink]
    resources:
      - drbd: drbd1
      - filesystem: {device: /dev/drbd1, at: /data2, type: ext4}
      - oracle: {sid: TEST02, mount: /data2, timeouts: {start: 5m, stop: 5m}}
      - vip: 192.168.123.171/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
