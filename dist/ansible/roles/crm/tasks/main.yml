---
- name: Check the variables
  ansible.builtin.assert:
    that:
      - crm_configuration is string
      - crm_repository | length == 0 or crm_repository_key | length > 0
    fail_msg: crm_configuration must be the text of cluster.yaml, and crm_repository needs crm_repository_key
    quiet: true

- name: Look at the machine
  ansible.builtin.import_tasks: look.yml

- name: Install the package
  ansible.builtin.include_tasks: package.yml
  when: crm_repository | length > 0

- name: Check that crm is installed
  ansible.builtin.fail:
    msg: crm is not installed; set crm_repository, or install the package first
  when: not crm_node.is_installed and not (ansible_check_mode and crm_repository | length > 0)

- name: Compare the hosts
  ansible.builtin.set_fact:
    crm_cluster: "{{ ansible_play_batch | crm.cluster.survey(hostvars) }}"

- name: Refuse to found a second cluster, or to mix two
  ansible.builtin.fail:
    msg: "{{ crm_cluster.refusal }}"
  when: crm_cluster.refusal | length > 0

- name: Set the cluster up
  when: crm_cluster.leader | default('', true) | length > 0
  vars:
    # The host that gives the commands, as it was when the role began.
    crm_leader: "{{ hostvars[crm_cluster.leader].crm_node }}"
    crm_is_node: "{{ crm_node.node is not none }}"
    crm_is_new: "{{ crm_node.node is not none and not crm_node.has_state }}"
    # In check mode, nothing has started the daemons.
    crm_can_ask: "{{ not ansible_check_mode or (crm_cluster.exists and crm_leader.is_running) }}"
  block:
    - name: Prepare the machine
      ansible.builtin.import_tasks: machine.yml
    - name: Found or join the cluster
      ansible.builtin.import_tasks: membership.yml
    - name: Set the witness up
      ansible.builtin.include_tasks: witness.yml
      when: crm_leader.has_witness
    - name: Put the configuration into force
      ansible.builtin.include_tasks: configuration.yml
      when: crm_can_ask | bool
