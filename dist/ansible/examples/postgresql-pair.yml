---
# A PostgreSQL pair on two Debian machines. Beside this file:
#   cluster.yaml          as in the layout "A PostgreSQL pair"
#   authkeys              the key file, encrypted with ansible-vault
#   replicator.password   one line of letters and digits, encrypted too
#   crm.asc               from your repository, whose URL is the variable crm_repository
- name: Run a PostgreSQL pair
  hosts: shop
  become: true
  gather_facts: false
  vars:
    postgresql_version: "15"
    postgresql_directory: /etc/postgresql/{{ postgresql_version }}/main
    replication_network: 192.0.2.0/24
    replicator_password: "{{ lookup('file', 'replicator.password') }}"
    first_primary: alpha
  pre_tasks:
    - name: Install PostgreSQL
      ansible.builtin.apt:
        name: postgresql-{{ postgresql_version }}
        cache_valid_time: 3600

    - name: Prepare the server for replication
      ansible.builtin.lineinfile:
        path: "{{ postgresql_directory }}/{{ item.file }}"
        line: "{{ item.line }}"
      loop:
        - {file: postgresql.conf, line: "listen_addresses = '*'"}
        - {file: postgresql.conf, line: "wal_log_hints = on"}
        - {file: pg_hba.conf, line: "host all,replication replicator {{ replication_network }} scram-sha-256"}

    - name: Store the password of the replication
      ansible.builtin.copy:
        dest: /var/lib/postgresql/.pgpass
        content: "*:*:*:replicator:{{ replicator_password }}\n"
        owner: postgres
        mode: "0600"
      no_log: true

    - name: Find out whether crm already has the server
      ansible.builtin.command: grep -qx manual {{ postgresql_directory }}/start.conf
      register: handed_over
      changed_when: false
      failed_when: handed_over.rc > 1 and not ansible_check_mode
      check_mode: false

    - name: Hand the server over, once
      when: handed_over.rc != 0
      block:
        - name: Restart the server with its new settings
          ansible.builtin.command: pg_ctlcluster {{ postgresql_version }} main restart
          changed_when: true

        - name: Create the account of the replication
          ansible.builtin.command:
            cmd: runuser -u postgres -- psql
            stdin: |
              CREATE ROLE replicator;
              ALTER ROLE replicator SUPERUSER REPLICATION LOGIN PASSWORD '{{ replicator_password }}';
          changed_when: true
          no_log: true

        - name: Stop the server, unless it is to be the first primary
          ansible.builtin.command: pg_ctlcluster {{ postgresql_version }} main stop
          changed_when: true
          when: inventory_hostname != first_primary

        - name: Leave the start of PostgreSQL to the cluster
          ansible.builtin.copy:
            dest: "{{ postgresql_directory }}/start.conf"
            content: "manual\n"
            mode: "0644"

        - name: Tell systemd
          ansible.builtin.systemd:
            daemon_reload: true
  roles:
    - role: crm.cluster.crm
      crm_configuration: "{{ lookup('file', 'cluster.yaml', rstrip=false) }}"
      crm_authkeys: "{{ lookup('file', 'authkeys') }}"
      crm_repository_key: "{{ lookup('file', 'crm.asc') }}"
      crm_first_primaries: {pg: "{{ first_primary }}"}
