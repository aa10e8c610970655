cluster: shop # caf�
nodes:
  alpha: {links: [10.0.0.1, 10.1.0.1]}
fencing: none
groups:
  web:
    unsafe_failover: true
    resources:
      - process: {name: “server”, command: "/bin/server -f"}
