# Sample alert rules for Prometheus. Scrape `crm web` on every node in a job called `crm`, with a label `cluster`.
# Every node reports the whole cluster, so most rules fire once for each cluster.
groups:
  - name: crm
    rules:
      # The nodes cannot report this themselves.
      - alert: CrmClusterSilent
        expr: max by (cluster) (crm_up or 0 * up{job="crm"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} answers, so everything may be down. Check the machines, then run systemctl status crmd crm-web on each."
      # A node that is cut off cannot know what the others serve. So the nodes with a quorum decide, and without a quorum all must agree.
      - alert: CrmServiceDown
        expr: |
          (
            max by (cluster) (crm_problems{gravity="down"} and on (cluster, instance) crm_quorum == 1)
            or min by (cluster) (crm_problems{gravity="down"})
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A group or service of cluster {{ $labels.cluster }} is down. Run crm status."
      # The survivor of a pair can serve without a quorum. If it does not, CrmServiceDown fires.
      - alert: CrmNoQuorum
        expr: max by (cluster) (crm_quorum) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no quorum, so no group can fail over. Run crm status."
      # If the others know that a node is away and see no risk in that, as during crm reboot, it gets half an hour.
      - alert: CrmNodeSilent
        expr: |
          (crm_up == 0 or up{job="crm"} == 0)
          unless (
            max_over_time(crm_up[30m]) == 1
            and on (cluster) min by (cluster) (crm_node_online) == 0
            and on (cluster) max by (cluster) (crm_problems{gravity!="note"}) == 0
          )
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
      # Planned moves do not count. increase() and delta() would extrapolate, and the counter falls when old history is dropped.
      - alert: CrmGroupFlaps
        expr: max by (cluster, group) (crm_group_takeovers_total - min_over_time(crm_group_takeovers_total[1h])) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Faults moved {{ $labels.group }} {{ $value }} times in the last hour. Run crm why {{ $labels.group }}."
      - alert: CrmMaintenanceForgotten
        expr: max by (cluster) (crm_maintenance) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has been in maintenance for four hours. crm maintenance off ends it."
