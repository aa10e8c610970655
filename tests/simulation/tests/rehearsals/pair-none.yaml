# Two nodes and nothing that proves a silent one dead: data waits, an address moves on silence.
cluster: shop
nodes:
  alpha: {links: [10.0.0.1]}
  beta:  {links: [10.0.0.2]}
fencing: none
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - filesystem: {device: /dev/vg/db, at: /data, type: ext4}
  web:
    prefer: [beta, alpha]
    resources:
      - vip: 10.0.0.80/24
