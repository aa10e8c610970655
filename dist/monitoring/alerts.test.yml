# promtool test rules dist/monitoring/alerts.test.yml
# In each test, all is well for the first ten minutes.
rule_files: [alerts.yml]
tests:
  - name: no node answers
    interval: 1m
    input_series:
      - {series: 'up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 0x60}
      - {series: 'crm_up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 stale}
      - {series: 'up{job="crm",cluster="shop",instance="beta"}', values: 1x10 0x60}
      - {series: 'crm_up{job="crm",cluster="shop",instance="beta"}', values: 1x10 stale}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="CrmClusterSilent",severity="critical"}', value: 1}
          - {labels: '{alertname="CrmNodeSilent",severity="warning"}', value: 2}

  - name: one machine is dead, and on the other only crm web answers
    interval: 1m
    input_series:
      - {series: 'up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 0x60}
      - {series: 'crm_up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 stale}
      - {series: 'up{job="crm",cluster="shop",instance="beta"}', values: 1x70}
      - {series: 'crm_up{job="crm",cluster="shop",instance="beta"}', values: 1x10 0x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="CrmClusterSilent",severity="critical"}', value: 1}
          - {labels: '{alertname="CrmNodeSilent",severity="warning"}', value: 2}

  - name: the survivor of a pair serves, and stops serving after half an hour
    interval: 1m
    input_series:
      - {series: 'up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 0x60}
      - {series: 'crm_up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 stale}
      - {series: 'crm_up{job="crm",cluster="shop",instance="beta"}', values: 1x70}
      - {series: 'crm_quorum{job="crm",cluster="shop",instance="beta"}', values: 1x10 0x60}
      - {series: 'crm_node_online{node="alpha",job="crm",cluster="shop",instance="beta"}', values: 1x10 0x60}
      - {series: 'crm_problems{gravity="risk",job="crm",cluster="shop",instance="beta"}', values: 0x10 1x60}
      - {series: 'crm_problems{gravity="down",job="crm",cluster="shop",instance="beta"}', values: 0x30 1x40}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="CrmNoQuorum",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmNodeSilent",severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="CrmNoQuorum",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmNodeSilent",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmAtRisk",severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 32m
        exp_samples:
          - {labels: '{alertname="CrmNoQuorum",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmNodeSilent",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmAtRisk",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmServiceDown",severity="critical"}', value: 1}

  - name: gamma is cut off while the majority serves; later one node of the majority sees an outage
    interval: 1m
    input_series:
      - {series: 'crm_quorum{job="crm",cluster="shop",instance="alpha"}', values: 1x40}
      - {series: 'crm_quorum{job="crm",cluster="shop",instance="beta"}', values: 1x40}
      - {series: 'crm_quorum{job="crm",cluster="shop",instance="gamma"}', values: 1x10 0x30}
      - {series: 'crm_problems{gravity="down",job="crm",cluster="shop",instance="alpha"}', values: 0x40}
      - {series: 'crm_problems{gravity="down",job="crm",cluster="shop",instance="beta"}', values: 0x20 1x20}
      - {series: 'crm_problems{gravity="down",job="crm",cluster="shop",instance="gamma"}', values: 0x10 1x30}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="CrmServiceDown",severity="critical"}', value: 1}

  - name: a pair is split, and the owner still serves
    interval: 1m
    input_series:
      - {series: 'crm_quorum{job="crm",cluster="shop",instance="alpha"}', values: 1x10 0x30}
      - {series: 'crm_quorum{job="crm",cluster="shop",instance="beta"}', values: 1x10 0x30}
      - {series: 'crm_problems{gravity="down",job="crm",cluster="shop",instance="alpha"}', values: 0x40}
      - {series: 'crm_problems{gravity="down",job="crm",cluster="shop",instance="beta"}', values: 0x10 1x30}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="CrmNoQuorum",severity="warning"}', value: 1}

  - name: crm reboot moves a group four times, and the node takes too long to return
    interval: 1m
    input_series:
      - {series: 'up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 0x60}
      - {series: 'crm_up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 stale}
      - {series: 'crm_up{job="crm",cluster="shop",instance="beta"}', values: 1x70}
      - {series: 'crm_node_online{node="alpha",job="crm",cluster="shop",instance="beta"}', values: 1x10 0x60}
      - {series: 'crm_problems{gravity="risk",job="crm",cluster="shop",instance="beta"}', values: 0x70}
      - {series: 'crm_problems{gravity="note",job="crm",cluster="shop",instance="beta"}', values: 0x10 2x60}
      - {series: 'crm_group_moves_total{group="web",job="crm",cluster="shop",instance="beta"}', values: 0x10 1 2 3 4x57}
      - {series: 'crm_group_takeovers_total{group="web",job="crm",cluster="shop",instance="beta"}', values: 0x70}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 39m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="CrmNodeSilent",severity="warning"}', value: 1}

  - name: only crm web is dead on one node
    interval: 1m
    input_series:
      - {series: 'up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 0x60}
      - {series: 'crm_up{job="crm",cluster="shop",instance="alpha"}', values: 1x10 stale}
      - {series: 'crm_up{job="crm",cluster="shop",instance="beta"}', values: 1x70}
      - {series: 'crm_node_online{node="alpha",job="crm",cluster="shop",instance="beta"}', values: 1x70}
      - {series: 'crm_problems{gravity="risk",job="crm",cluster="shop",instance="beta"}', values: 0x70}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="CrmNodeSilent",severity="warning"}', value: 1}

  - name: three takeovers, a fourth after half an hour, and a history that is cut
    interval: 1m
    input_series:
      - {series: 'crm_group_takeovers_total{group="web",job="crm",cluster="shop",instance="alpha"}', values: 9x10 10 11 12x17 13x69 7x60}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 33m
        exp_samples:
          - {labels: '{alertname="CrmGroupFlaps",severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 75m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples: []

  - name: faults that can wait
    interval: 1m
    input_series:
      - {series: 'crm_fence_device_usable{node="beta",job="crm",cluster="shop",instance="alpha"}', values: 1x10 0x300}
      - {series: 'crm_link_loss_ratio{node="beta",job="crm",cluster="shop",instance="alpha"}', values: 0.01x10 0.05x300}
      - {series: 'crm_maintenance{job="crm",cluster="shop",instance="alpha"}', values: 0x10 1x300}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="CrmFencingBroken",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmLinkLossy",severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 5h
        exp_samples:
          - {labels: '{alertname="CrmFencingBroken",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmLinkLossy",severity="warning"}', value: 1}
          - {labels: '{alertname="CrmMaintenanceForgotten",severity="warning"}', value: 1}
