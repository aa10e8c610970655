# A volume group on a disk that both machines see, with SBD for fencing. NFS stands for your own servers.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
fencing:
  alpha: {agent: fence_sbd, plug: alpha, devices: /dev/disk/by-id/wwn-0x6001405abc, timeout: 70s}
  beta: {agent: fence_sbd, plug: beta, devices: /dev/disk/by-id/wwn-0x6001405abc, timeout: 70s}
groups:
  files:
    prefer: [alpha, beta]
    needs: [uplink]
    resources:
      - ocf:heartbeat:LVM-activate: {vgname: shop, vg_access_mode: system_id}
      - filesystem: {device: /dev/shop/data, at: /data1, type: xfs}
      - nfs: {directories: /data1, clients: 192.168.123.0/24, mount: /data1}
      - vip: 192.168.123.170/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
