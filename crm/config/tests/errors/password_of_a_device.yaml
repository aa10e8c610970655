cluster: shop
nodes:
  alpha: {links: [10.0.0.1, 10.1.0.1]}
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.9.0.1, password: hunter2, adress: x}
