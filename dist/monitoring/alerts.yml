# Sample alert rules for Prometheus. Scrape `crm web` on every node in a job called `crm`, with a label `cluster`.
# Every node reports the whole cluster, so most rules fire once for each cluster.
groups:
  - name: crm
    rules:
      - alert: CrmServiceDown
        expr: max by (cluster) (crm_problems{gravity="down"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} does not serve everything. Run crm status."
      - alert: CrmNoQuorum
        expr: max by (cluster) (crm_quorum) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no quorum. Run crm status."
      - alert: CrmNodeSilent
        expr: crm_up == 0 or up{job="crm"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer. Run systemctl status crmd crm-web there."
      - alert: CrmAtRisk
        expr: max by (cluster) (crm_problems{gravity="risk"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The next fault in cluster {{ $labels.cluster }} may cause an outage. Run crm status."
      - alert: CrmFencingBroken
        expr: crm_fence_device_usable == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot fence {{ $labels.node }}. Run crm fence-drill {{ $labels.node }} there."
      - alert: CrmLinkLossy
        expr: crm_link_loss_ratio > 0.02
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses heartbeats of {{ $labels.node }}. Run crm status --links there."
      - alert: CrmGroupFlaps
        expr: max by (cluster, group) (delta(crm_group_moves_total[1h])) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} moved more than three times in an hour. Run crm why {{ $labels.group }}."
      - alert: CrmMaintenanceForgotten
        expr: max by (cluster) (crm_maintenance) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has been in maintenance for four hours. crm maintenance off ends it."
