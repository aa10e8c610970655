# One volume, offered at one address by NFS, by Samba and as a web site. What the servers must remember lies on the volume.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
groups:
  files:
    prefer: [alpha, beta]
    needs: [uplink]
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /data1, type: ext4}
      - nfs: {directories: /data1/export, clients: 192.168.123.0/24, mount: /data1}
      - vip: 192.168.123.170/24
      - samba: {config: /data1/samba/smb.conf, address: 192.168.123.170, mount: /data1}
      - apache: {config: /data1/apache/httpd.conf, url: "http://192.168.123.170/"}
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
