---
# HAProxy on Debian machines, with one address. Beside this file:
#   cluster.yaml, haproxy.cfg   as in the layout "A proxy pair"
#   authkeys                    the key file, encrypted with ansible-vault
#   crm.asc                     from your repository, whose URL is the variable crm_repository
- name: Run a proxy pair
  hosts: shop
  become: true
  gather_facts: false
  pre_tasks:
    - name: Set HAProxy up
      when: not crm_witness | default(false) | bool
      block:
        - name: Install HAProxy
          ansible.builtin.apt:
            name: haproxy
            cache_valid_time: 3600

        # Do not stop it: once the cluster exists, this unit serves the clients.
        - name: Leave the start of HAProxy to the cluster
          ansible.builtin.systemd:
            name: haproxy
            enabled: false

        - name: Configure HAProxy
          ansible.builtin.copy:
            src: haproxy.cfg
            dest: /etc/haproxy/haproxy.cfg
            mode: "0644"
            validate: haproxy -c -f %s
          notify: Reload HAProxy
  roles:
    - role: crm.cluster.crm
      crm_configuration: "{{ lookup('file', 'cluster.yaml', rstrip=false) }}"
      crm_authkeys: "{{ lookup('file', 'authkeys') }}"
      crm_repository_key: "{{ lookup('file', 'crm.asc') }}"
  handlers:
    - name: Reload HAProxy
      ansible.builtin.systemd:
        name: haproxy
        state: reloaded
