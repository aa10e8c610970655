---
# MariaDB on DRBD on two Debian machines. Beside this file:
#   cluster.yaml   as in Getting started
#   authkeys       the key file, encrypted with ansible-vault
#   crm.asc        from your repository, whose URL is the variable crm_repository
- name: Run MariaDB on DRBD
  hosts: shop
  become: true
  gather_facts: false
  pre_tasks:
    - name: Install the servers
      ansible.builtin.apt:
        name: [drbd-utils, mariadb-server]
        cache_valid_time: 3600

    - name: Leave the start of MariaDB to the cluster
      ansible.builtin.systemd:
        name: mariadb
        enabled: false
        state: stopped
  roles:
    - role: crm.cluster.crm
      crm_configuration: "{{ lookup('file', 'cluster.yaml', rstrip=false) }}"
      crm_authkeys: "{{ lookup('file', 'authkeys') }}"
      crm_repository_key: "{{ lookup('file', 'crm.asc') }}"
      crm_volumes:
        - name: r0
          disk: /dev/vdb
          mount: /data
          init: mariadb-install-db --user=mysql --datadir=/data/mysql --skip-test-db
