# Two NFS servers on two machines. When a machine dies, the other runs both.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
groups:
  homes:
    prefer: [alpha, beta]
    needs: [uplink]
    resources:
      - drbd: drbd0
      - filesystem: {device: /dev/drbd0, at: /data1, type: ext4}
      - nfs:
          address: 192.168.123.170
          mount: /data1
          nfs3: true
          exports: |
            /data1/homes   192.168.123.0/24(rw) 192.168.123.10(rw,no_root_squash)
            /data1/manuals *(ro)
      - vip: 192.168.123.170/24
  projects:
    prefer: [beta, alpha]
    needs: [uplink]
    resources:
      - drbd: drbd1
      - filesystem: {device: /dev/drbd1, at: /data2, type: ext4}
      - nfs:
          address: 192.168.123.171
          mount: /data2
          exports: /data2/projects 192.168.123.0/24(rw)
      - vip: 192.168.123.171/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
