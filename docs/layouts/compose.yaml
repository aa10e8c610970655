# A Docker Compose application. Its images, containers and volumes lie on DRBD.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
groups:
  shop:
    prefer: [alpha, beta]
    needs: [uplink]
    same_files: [/etc/docker/daemon.json, /etc/systemd/system/shop.service]
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /data1, type: ext4}
      - systemd:docker
      - systemd:shop:
          timeouts: {start: 5m}
          check: {http: "http://127.0.0.1:8080/health"}
      - vip: 192.168.123.170/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
