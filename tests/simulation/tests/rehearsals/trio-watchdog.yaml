# Three nodes that vote, each with a watchdog, no devices.
cluster: shop
nodes:
  alpha: {links: [10.0.0.1], watchdog: /dev/watchdog}
  beta:  {links: [10.0.0.2], watchdog: /dev/watchdog}
  gamma: {links: [10.0.0.3], watchdog: /dev/watchdog}
fencing: none
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - filesystem: {device: /dev/vg/db, at: /data, type: ext4}
      - vip: 10.0.0.80/24
