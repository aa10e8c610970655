---
- name: Wait until the started nodes are online
  crm.cluster.wait_for_nodes:
    nodes: "{{ crm_cluster.started }}"
    timeout: "{{ crm_timeout }}"
  when: inventory_hostname == crm_cluster.leader and crm_cluster.started | length > 0
  any_errors_fatal: true
