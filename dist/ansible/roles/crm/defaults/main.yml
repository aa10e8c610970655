---
crm_repository: ""
crm_repository_key: ""
crm_package: crm
crm_firewall: true
crm_softdog: false
crm_witness: false
crm_volumes: []
crm_first_primaries: {}
crm_allow_interruption: false
crm_apply_options: []
crm_timeout: 300
