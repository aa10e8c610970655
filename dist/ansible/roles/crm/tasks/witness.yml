---
- name: Create the witness's key
  ansible.builtin.command: crm keygen --witness
  changed_when: true
  when: inventory_hostname == crm_cluster.leader and not crm_node.has_witness_keys
  any_errors_fatal: true

- name: Run the witness
  when:
    - crm_witness | bool and crm_node.is_installed
    - crm_leader.has_witness_keys or not ansible_check_mode
  vars:
    crm_witness_file: "{{ crm_witness_text.content | default('') | b64decode | from_yaml or {} }}"
    crm_witness_entry: "{{ {'port': crm_leader.port, 'clusters': {crm_leader.cluster: {}}} }}"
  block:
    - name: Read the witness's key on a node
      ansible.builtin.slurp:
        src: /etc/crm/witness.authkeys
      delegate_to: "{{ crm_cluster.leader }}"
      register: crm_witness_key
      no_log: true

    - name: Write the witness's key
      ansible.builtin.copy:
        dest: /etc/crm/witness/{{ crm_leader.cluster }}.authkeys
        content: "{{ crm_witness_key.content | b64decode }}"
        owner: root
        mode: "0600"
      no_log: true
      diff: false

    # One witness can serve many clusters, so the file keeps its other entries.
    - name: Read witness.yaml
      ansible.builtin.slurp:
        src: /etc/crm/witness/witness.yaml
      register: crm_witness_text
      failed_when: false

    - name: Add the cluster to witness.yaml
      ansible.builtin.copy:
        dest: /etc/crm/witness/witness.yaml
        content: "{{ crm_witness_entry | combine(crm_witness_file, recursive=true) | to_nice_yaml }}"
        mode: "0644"
        backup: true
      register: crm_witness_edit
      when: crm_leader.cluster not in crm_witness_file.clusters | default({})

    - name: Start the witness
      ansible.builtin.systemd:
        name: crm-witness
        enabled: true
        state: "{{ 'restarted' if crm_witness_edit.changed else 'started' }}"
