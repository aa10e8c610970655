# Two virtual machines without a fencing device: etcd holds the third vote, DRBD is the fence, and a watchdog resets the old owner.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1], watchdog: /dev/watchdog}
  beta: {links: [192.168.123.166, 10.0.0.2], watchdog: /dev/watchdog}
witness:
  etcd:
    endpoints: [https://etcd1:2379, https://etcd2:2379, https://etcd3:2379]
    ca_file: /etc/crm/etcd-ca.pem
    cert_file: /etc/crm/etcd-client.pem
    key_file: /etc/crm/etcd-client.key
heartbeat: {lease: 6s, tolerated_pause: 4s, watchdog: 5s, stop_margin: 1s, rejoin_after: 1s}
fencing: none
groups:
  db:
    prefer: [alpha, beta]
    early_takeover: true
    reset_connections: always
    needs: [uplink]
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /data1, type: ext4}
      - mysql: {datadir: /data1/mysql, mount: /data1, config: /data1/my.cnf, port: 3306}
      - vip: 192.168.123.170/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
