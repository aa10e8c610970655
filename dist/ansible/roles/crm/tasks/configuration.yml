---
- name: Configure the cluster
  any_errors_fatal: true
  block:
    # A volume waits for a run in which both of its nodes take part.
    - name: Create the DRBD volumes, or give them to a reinstalled node
      ansible.builtin.command:
        argv: "{{ item | crm.cluster.volume_command + ['--dry-run' if ansible_check_mode else '--yes'] }}"
      loop: "{{ crm_volumes }}"
      loop_control:
        label: "{{ item.name }}"
      vars:
        crm_volume_nodes: "{{ item | crm.cluster.volume_nodes(crm_leader) }}"
      when:
        - crm_node.node == crm_volume_nodes[0]
        - crm_volume_nodes | difference(crm_cluster.hosts) | length == 0
        - not ansible_check_mode or crm_volume_nodes | intersect(crm_cluster.started) | length == 0
      check_mode: false
      register: crm_volume
      changed_when: crm_volume.rc == 7
      failed_when: crm_volume.rc not in [0, 7]

    - name: Apply cluster.yaml
      crm.cluster.configuration:
        text: "{{ crm_configuration | string }}"
        allow_interruption: "{{ crm_allow_interruption }}"
        options: "{{ crm_apply_options }}"
      when: inventory_hostname == crm_cluster.leader

    - name: Wait for the nodes that this has added
      ansible.builtin.import_tasks: wait.yml

    - name: Start the replication of the managed services
      crm.cluster.replication:
        first_primaries: "{{ crm_first_primaries }}"
        is_new: "{{ crm_is_new }}"
        timeout: "{{ crm_timeout }}"
      when: crm_is_node | bool

    - name: Wait until the groups run
      crm.cluster.configuration:
        text: "{{ crm_configuration | string }}"
        wait: true
        timeout: "{{ crm_timeout }}"
      when: inventory_hostname == crm_cluster.leader and not ansible_check_mode
