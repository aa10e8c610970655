# promtool test rules dist/monitoring/alerts.test.yml
# Each value is good for ten minutes and then turns bad.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'crm_problems{gravity="down",cluster="shop"}', values: 0+0x10 1+0x300}
      - {series: 'crm_quorum{cluster="shop"}', values: 1+0x10 0+0x300}
      - {series: 'crm_up{cluster="shop"}', values: 1+0x10 0+0x300}
      - {series: 'crm_problems{gravity="risk",cluster="shop"}', values: 0+0x10 2+0x300}
      - {series: 'crm_fence_device_usable{node="beta",cluster="shop"}', values: 1+0x10 0+0x300}
      - {series: 'crm_link_loss_ratio{node="beta",cluster="shop"}', values: 0.01+0x10 0.05+0x300}
      - {series: 'crm_group_moves_total{group="web",cluster="shop"}', values: 9+0x10 14+0x300}
      - {series: 'crm_maintenance{cluster="shop"}', values: 0+0x10 1+0x300}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="CrmServiceDown"}', value: 1}
          - {labels: '{alertname="CrmNoQuorum"}', value: 1}
          - {labels: '{alertname="CrmNodeSilent"}', value: 1}
          - {labels: '{alertname="CrmAtRisk"}', value: 1}
          - {labels: '{alertname="CrmFencingBroken"}', value: 1}
          - {labels: '{alertname="CrmLinkLossy"}', value: 1}
          - {labels: '{alertname="CrmGroupFlaps"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5h
        exp_samples:
          - {labels: '{alertname="CrmServiceDown"}', value: 1}
          - {labels: '{alertname="CrmNoQuorum"}', value: 1}
          - {labels: '{alertname="CrmNodeSilent"}', value: 1}
          - {labels: '{alertname="CrmAtRisk"}', value: 1}
          - {labels: '{alertname="CrmFencingBroken"}', value: 1}
          - {labels: '{alertname="CrmLinkLossy"}', value: 1}
          - {labels: '{alertname="CrmMaintenanceForgotten"}', value: 1}
