---
# A member keeps its keys: writing others would cut it off from the cluster.
- name: Say that the vault is out of date
  ansible.builtin.debug:
    msg: The cluster's keys differ from crm_authkeys. Copy /etc/crm/authkeys from a node into the vault.
  when: inventory_hostname == crm_cluster.leader and crm_node.has_state and not crm_node.has_wanted_keys

- name: Give a new node the keys
  when: crm_is_new | bool
  no_log: true
  block:
    - name: Read the keys of the running cluster
      ansible.builtin.slurp:
        src: /etc/crm/{{ item }}
      loop: "{{ ['authkeys'] + (['witness.authkeys'] if crm_leader.has_witness_keys else []) }}"
      delegate_to: "{{ crm_cluster.leader }}"
      register: crm_key_files
      when: crm_cluster.exists

    - name: Write the keys
      ansible.builtin.copy:
        dest: /etc/crm/{{ item.item }}
        content: "{{ (item.content | b64decode if crm_cluster.exists else crm_authkeys) | trim }}\n"
        owner: root
        mode: "0600"
      loop: "{{ crm_key_files.results }}"
      diff: false

- name: Found the cluster
  when: not crm_cluster.exists and inventory_hostname == crm_cluster.leader
  any_errors_fatal: true
  block:
    - name: Write a configuration with the nodes alone
      ansible.builtin.copy:
        dest: /etc/crm/cluster.yaml
        content: "{{ crm_node | crm.cluster.founding_configuration }}"
        mode: "0600"
        backup: true
      diff: false

    - name: Run crm init
      ansible.builtin.command: crm init
      changed_when: true

- name: Start the daemon of each member
  ansible.builtin.systemd:
    name: crmd
    enabled: true
    state: started
  when: crm_is_node | bool and (crm_node.has_state or inventory_hostname == crm_cluster.leader)

- name: Join the cluster
  when: crm_is_new | bool and inventory_hostname != crm_cluster.leader
  block:
    - name: Run crm join
      ansible.builtin.command:
        argv: [crm, join, "{{ crm_leader | crm.cluster.own_address }}"]
      changed_when: true

    - name: Start the daemon of the new node
      ansible.builtin.systemd:
        name: crmd
        enabled: true
        state: started

- name: Wait for the nodes that have just started
  ansible.builtin.import_tasks: wait.yml
