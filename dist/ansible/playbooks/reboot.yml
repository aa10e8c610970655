---
# ansible-playbook crm.cluster.reboot -e crm_hosts=GROUP
- name: Update and reboot one node at a time, while the others serve
  hosts: "{{ crm_hosts | default('crm') }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Read the status, which a witness does not have
      ansible.builtin.command: crm status --json
      register: crm_status
      changed_when: false
      failed_when: crm_status.rc not in [0, 6]
      check_mode: false

    # Another node gives each command, because the reboot would end it on the node itself.
    - name: Run crm reboot, for idle nodes first
      ansible.builtin.include_tasks: tasks/reboot_node.yml
      loop: "{{ ansible_play_batch | crm.cluster.reboot_order(hostvars) }}"
      when: inventory_hostname == ansible_play_batch[0]
