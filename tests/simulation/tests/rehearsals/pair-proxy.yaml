# A proxy on both nodes, and an address where the proxy and the uplink are healthy.
cluster: shop
nodes:
  alpha: {links: [10.0.0.1]}
  beta:  {links: [10.0.0.2]}
fencing: none
checks:
  uplink: {ping: 192.0.2.1}
services:
  proxy: {agent: systemd:haproxy, kind: everywhere, check: {http: "http://127.0.0.1:8404/health"}}
groups:
  front: {needs: [proxy, uplink], prefer: alpha, failback: auto, failback_delay: 30s, resources: [vip: 192.0.2.10/24]}
