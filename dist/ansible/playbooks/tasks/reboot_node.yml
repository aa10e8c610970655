---
- name: Reboot {{ item.node }}
  ansible.builtin.command:
    argv: [crm, reboot, "{{ item.node }}", "{{ '--dry-run' if ansible_check_mode else '--yes' }}"]
  delegate_to: "{{ item.through }}"
  changed_when: true
  check_mode: false
