cluster: shop
nodes:
  alpha: {links: [10.0.0.1, 10.1.0.1]}
fencing​: none
