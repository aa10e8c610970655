---
- name: Check cluster.yaml, and find this machine in it
  crm.cluster.node_info:
    configuration: "{{ crm_configuration | string }}"
    authkeys: "{{ crm_authkeys | string }}"
    is_witness: "{{ crm_witness }}"
  register: crm_node
