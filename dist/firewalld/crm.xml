<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>crm</short>
  <description>Heartbeats between the nodes of a crm cluster and its witness, and copies of MariaDB.</description>
  <port protocol="udp" port="694"/>
  <port protocol="tcp" port="694"/>
</service>
