# An iSCSI target whose disk is a DRBD device.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
services:
  tgt: {agent: "systemd:tgt", kind: everywhere}
groups:
  target:
    prefer: [alpha, beta]
    needs: [uplink, tgt]
    reset_connections: always
    resources:
      - drbd: r0
      - ocf:heartbeat:iSCSITarget:
          implementation: tgt
          iqn: iqn.2026-01.org.example:shop
          tid: 1
          allowed_initiators: 192.168.123.0/24
      - ocf:heartbeat:iSCSILogicalUnit:
          implementation: tgt
          target_iqn: iqn.2026-01.org.example:shop
          lun: 1
          path: /dev/drbd0
          scsi_id: shop1
          scsi_sn: shop1
          tgt_bsoflags: sync
      - vip: 192.168.123.170/24
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
