# A volume group on DRBD, with a plain and an encrypted volume. NFS stands for your own servers.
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
    same_files: [/etc/crm/vault.key]
    resources:
      - drbd: r0
      - ocf:heartbeat:LVM-activate: {vgname: shop, vg_access_mode: system_id}
      - ocf:heartbeat:crypt: {encrypted_dev: /dev/shop/vault, crypt_dev: vault, crypt_type: luks2, key_file: /etc/crm/vault.key}
      - filesystem: {device: /dev/shop/plain, at: /data1, type: ext4}
      - filesystem: {device: /dev/mapper/vault, at: /data1/vault, type: ext4}
      - nfs: {directories: /data1 /data1/vault, clients: 192.168.123.0/24, mount: /data1}
      - vip: 192.168.123.170/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
