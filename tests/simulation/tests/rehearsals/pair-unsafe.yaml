# As the Heartbeat pairs of old: silence alone moves the data. This must fail its rehearsal.
cluster: shop
nodes:
  alpha: {links: [10.0.0.1]}
  beta:  {links: [10.0.0.2]}
fencing: none
groups:
  db:
    prefer: [alpha, beta]
    unsafe_failover: true
    resources:
      - filesystem: {device: /dev/vg/db, at: /data, type: ext4}
