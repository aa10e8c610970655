---
# ansible-playbook crm.cluster.upgrade -e crm_hosts=GROUP [-e crm_package=crm=VERSION]
- name: Upgrade crm on one machine at a time, while the groups keep running
  hosts: "{{ crm_hosts | default('crm') }}"
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    crm_is_node: "{{ crm_status.rc != 6 }}"
    crm_before: "{{ crm_status.stdout | from_json }}"
    crm_wanted: "{{ crm_package | default('crm') }}"
  tasks:
    - name: Read the status, which a witness does not have
      ansible.builtin.command: crm status --json
      register: crm_status
      changed_when: false
      failed_when: crm_status.rc not in [0, 5, 6]
      check_mode: false

    # The last node of a pair would lose its quorum in the reload.
    - name: Check that all nodes are online
      crm.cluster.wait_for_nodes:
        nodes: "{{ crm_before.nodes | map(attribute='id') }}"
        timeout: "{{ crm_timeout | default(300) }}"
      when: crm_is_node | bool

    - name: Find the package manager
      ansible.builtin.setup:
        gather_subset: ["!all", "!min", pkg_mgr]
      when: ansible_facts.pkg_mgr is not defined

    - name: Upgrade the package, which reloads the daemon
      ansible.builtin.package:
        name: "{{ crm_wanted | crm.cluster.package_name(ansible_facts.pkg_mgr) }}"
        state: "{{ 'latest' if crm_wanted == 'crm' else 'present' }}"
        allow_downgrade: "{{ crm_wanted != 'crm' }}"
        update_cache: true
      # Automatic updates hold the package manager's lock, above all after a first boot.
      register: crm_installation
      until: crm_installation is succeeded
      retries: 12
      delay: 10

    - name: Check the result
      when: crm_is_node | bool
      block:
        - name: Wait until the node is online again
          crm.cluster.wait_for_nodes:
            nodes: ["{{ crm_before.node }}"]
            timeout: "{{ crm_timeout | default(300) }}"

        # The package installs even if the daemon refuses the reload. A second try prints the cause.
        - name: Check that the new daemon runs
          ansible.builtin.shell: |
            test "/proc/$(systemctl show --property MainPID --value crmd)/exe" -ef /usr/sbin/crmd && exit 0
            crm keep && exit 7
          register: crm_reload
          changed_when: crm_reload.rc == 7
          failed_when: crm_reload.rc not in [0, 7]
