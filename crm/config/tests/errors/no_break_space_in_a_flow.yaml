cluster: shop
nodes:
  alpha: {links: [10.0.0.1]}
  # the second

  beta: {links: [10.0.0.2]}
fencing: none
