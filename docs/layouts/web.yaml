# A web server and a servlet server over one volume: whichever machine lives serves the same sites at the same address.
cluster: shop
nodes:
  alpha: {links: [192.168.123.165, 10.0.0.1]}
  beta: {links: [192.168.123.166, 10.0.0.2]}
# BMCs alone do not cover a pulled plug: see docs/how-to/set-up-fencing.md.
fencing:
  alpha: {agent: fence_ipmilan, ip: 10.1.0.1, lanplus: 1, username: crm, password_file: /etc/crm/alpha.ipmi}
  beta: {agent: fence_ipmilan, ip: 10.1.0.2, lanplus: 1, username: crm, password_file: /etc/crm/beta.ipmi}
groups:
  web:
    prefer: [alpha, beta]
    needs: [uplink]
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /data1, type: ext4}
      - mysql: {datadir: /data1/mysql, mount: /data1, config: /data1/my.cnf}
      - vip: 192.168.123.170/24
      - apache: {config: /data1/apache/httpd.conf, url: "http://192.168.123.170/"}
      - tomcat: {base: /data1/tomcat, mount: /data1, url: "http://127.0.0.1:8080/"}
checks:
  uplink: {ping: 192.168.123.254, timeout: 1s}   # the clients' router
