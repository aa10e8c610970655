cluster: shop
nodes:
  alpha: {links: [10.0.0.1, 10.1.0.1]}
  beta: {links: [10.0.0.2, 10.1.0.2]}
fencing:
  alpha: {agent: fence_apc_snmp, ip: 10.9.0.1, community: hunter2, plug: 1}
  beta: {agent: fence_apc_snmp, ip: 10.9.0.1, community: "hunter, 2", plug: 2}
groups:
  db:
    resources:
      - ocf:heartbeat:mysql: {test_user: web, test_passwd: hunter2}
      - filesystem: {device: //10.0.0.9/share, at: /srv, type: cifs, options: "username=web,password=hunter2"}
