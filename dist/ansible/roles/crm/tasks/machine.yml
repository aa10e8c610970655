---
- name: Open the firewall
  crm.cluster.firewall:
    udp_port: "{{ crm_leader.port }}"
    tcp_ports: >-
      {{ (crm_volumes | crm.cluster.volume_ports) + [crm_leader.port | string]
         if crm_is_node | bool else [] }}
    peers: "{{ crm_leader.nodes | map(attribute='links') | flatten }}"
  when: crm_firewall | bool and (crm_is_node | bool or crm_witness | bool)

- name: Load the software watchdog
  ansible.builtin.systemd:
    name: crm-softdog
    enabled: true
    state: started
  when: crm_softdog | bool and crm_is_node | bool

- name: Say that this host is left alone
  ansible.builtin.debug:
    msg: This machine is no longer a node in cluster.yaml. Stop its crmd, and remove it from the inventory.
  when: crm_node.is_installed and not crm_is_node | bool and not crm_witness | bool
