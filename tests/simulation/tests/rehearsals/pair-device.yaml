# Two nodes, a fencing device for each: the classic pair, made safe.
cluster: shop
nodes:
  alpha: {links: [10.0.0.1, 10.0.1.1]}
  beta:  {links: [10.0.0.2, 10.0.1.2]}
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta:  {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
groups:
  db:
    prefer: [alpha, beta]
    resources:
      - filesystem: {device: /dev/vg/db, at: /data, type: ext4}
      - ocf:heartbeat:mysql: {datadir: /data/mysql}
