# For `promtool test rules`: the exact set of alerts that fire at each time.
rule_files: [../../../sidecar/deploy/prometheus/muster.rules.yaml]
evaluation_interval: 15s

tests:
  - name: two of three members die in turn
    interval: 15s
    input_series:
      - { series: 'up{job="muster", instance="db1"}', values: "1x60" }
      - { series: 'up{job="muster", instance="db2"}', values: "1x43 0x16" }
      - { series: 'up{job="muster", instance="db3"}', values: "1x39 0x20" }
      - { series: 'muster_ready{job="muster", instance="db1"}', values: "1x43 0x16" }
      - { series: 'muster_quorum{job="muster", instance="db1", state="lost"}', values: "0x43 1x16" }
      - { series: 'muster_coordinator{job="muster", instance="db1"}', values: "1x43 0x16" }
      - { series: 'muster_events_total{job="muster", instance="db1", type="member-dead"}', values: "0x39 1x20" }
      - { series: 'muster_events_total{job="muster", instance="db2", type="member-dead"}', values: "0x39 1x3 _x16" }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m45s
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="MusterDead", alertstate="firing", job="muster", severity="warning"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - { labels: '{alertname="MusterCoordinator"}', value: 1 }
          - { labels: '{alertname="MusterDead"}', value: 1 }
          - { labels: '{alertname="MusterDown", instance="db2"}', value: 1 }
          - { labels: '{alertname="MusterDown", instance="db3"}', value: 1 }
          # This alert explains why the member is not ready, so MusterNotReady does not fire.
          - { labels: '{alertname="MusterQuorumLost", instance="db1"}', value: 1 }

  - name: each remaining alert fires on its own condition
    interval: 15s
    input_series:
      - { series: 'muster_coordinator{job="muster", instance="db1"}', values: "1x40" }
      - { series: 'muster_coordinator{job="muster", instance="db2"}', values: "0x40" }
      # One coordinator in each of two clusters.
      - { series: 'muster_coordinator{job="other", instance="web1"}', values: "1x40" }
      - { series: 'muster_members{job="muster", instance="db1", state="degraded"}', values: "1x40" }
      - { series: 'muster_members{job="muster", instance="db2", state="degraded"}', values: "1x40" }
      - { series: 'muster_stuck{job="muster", instance="db3"}', values: "1x40" }
      - { series: 'muster_ready{job="muster", instance="db4"}', values: "0x40" }
      - { series: 'muster_quorum{job="muster", instance="db4", state="lost"}', values: "0x40" }
      - { series: 'muster_conflict{job="muster", instance="db5"}', values: "1x40" }
      - { series: 'muster_storage_failed{job="muster", instance="db6"}', values: "1x40" }
      - { series: 'muster_late_total{job="muster", instance="db7"}', values: "0+1x40" }
      - { series: 'muster_late_total{job="muster", instance="db8"}', values: "0x20 1x20" }
      - { series: 'muster_dropped_total{job="muster", instance="db9", reason="key"}', values: "0+1x40" }
      - { series: 'muster_dropped_total{job="muster", instance="db10", reason="unsealed"}', values: "0+1x40" }
      - { series: 'muster_dropped_total{job="muster", instance="db8", reason="stale"}', values: "0+1x40" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="MusterDegraded"}', value: 1 }
          - { labels: '{alertname="MusterDown", instance="db3"}', value: 1 }
          - { labels: '{alertname="MusterNotReady", instance="db4"}', value: 1 }
          - { labels: '{alertname="MusterConflict", instance="db5"}', value: 1 }
          - { labels: '{alertname="MusterStorageFailed", instance="db6"}', value: 1 }
          - { labels: '{alertname="MusterLate", instance="db7"}', value: 1 }
          - { labels: '{alertname="MusterStranger", instance="db9"}', value: 1 }
          - { labels: '{alertname="MusterStranger", instance="db10"}', value: 1 }

  - name: packet loss raises an alert although its member is suspect at times
    interval: 15s
    input_series:
      - { series: 'muster_members{job="muster", instance="db1", state="degraded"}', values: "1 0 1 0 1 0 1 0 1" }
      - { series: 'muster_connection_failure_ratio{job="muster", instance="db2"}', values: "0.5x8" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 105s
        exp_samples:
          - { labels: '{alertname="MusterDegraded"}', value: 1 }

  - name: a voter that is down raises an alert only while nobody replaces it
    interval: 15s
    input_series:
      - { series: 'muster_voters{job="three", instance="a"}', values: "3x8" }
      - { series: 'muster_fault_tolerance{job="three", instance="a"}', values: "1 0x7" }
      - { series: 'muster_quorum{job="three", instance="a", state="held"}', values: "1x8" }
      - { series: 'muster_voters{job="spare", instance="b"}', values: "5x8" }
      - { series: 'muster_fault_tolerance{job="spare", instance="b"}', values: "2x2 1 2x4" }
      - { series: 'muster_quorum{job="spare", instance="b", state="held"}', values: "1x8" }
      - { series: 'muster_voters{job="single", instance="c"}', values: "1x8" }
      - { series: 'muster_fault_tolerance{job="single", instance="c"}', values: "0x8" }
      - { series: 'muster_quorum{job="single", instance="c", state="held"}', values: "1x8" }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{alertname="MusterFaultToleranceReduced", job="three"}', value: 1 }

  - name: a storage failure raises one critical alert
    interval: 15s
    input_series:
      - { series: 'muster_storage_failed{job="muster", instance="full"}', values: "1x4" }
      - { series: 'muster_storage_failed{job="muster", instance="healthy"}', values: "0x4" }
    promql_expr_test:
      - expr: count by (alertname, severity, instance) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{alertname="MusterStorageFailed", severity="critical", instance="full"}', value: 1 }

  - name: shards raise an alert only if they stay unowned, also across a change of coordinator
    interval: 15s
    input_series:
      - { series: 'muster_shards_unowned{job="muster", instance="a", group="stuck"}', values: "4x2 stale" }
      - { series: 'muster_shards_unowned{job="muster", instance="b", group="stuck"}', values: "_x3 4x3" }
      - { series: 'muster_shards_unowned{job="muster", instance="a", group="brief"}', values: "_x4 4x2" }
    promql_expr_test:
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 1m30s
        exp_samples:
          - { labels: '{alertname="MusterShardsUnowned", group="stuck"}', value: 1 }

  - name: failing shards raise an alert only if the failures go on
    interval: 15s
    input_series:
      - { series: 'muster_shards_failing{job="muster", instance="a", group="loop"}', values: "_ 1x20" }
      - { series: 'muster_shards_failing{job="muster", instance="a", group="once"}', values: "_ 4x4 stale" }
    promql_expr_test:
      - expr: count by (alertname, group) (max_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="MusterShardsFailing", group="loop"}', value: 1 }

  - name: a service or a lock raises one alert if it stays down or vacant, also in a crash loop
    interval: 15s
    input_series:
      - { series: 'muster_service_down{job="muster", instance="a", service="down"}', values: "1x12" }
      - { series: 'muster_service_down{job="muster", instance="b", service="down"}', values: "1x12" }
      - { series: 'muster_service_down{job="muster", instance="a", service="loop"}', values: "1 1 stale 1 1 stale 1 1 stale 1 1" }
      - { series: 'muster_service_down{job="muster", instance="a", service="brief"}', values: "1 1 1 stale" }
      - { series: 'muster_lock_vacant_waiters{job="muster", instance="a", lock="stuck"}', values: "2x12" }
      - { series: 'muster_lock_vacant_waiters{job="muster", instance="a", lock="failover"}', values: "2 2 stale" }
    promql_expr_test:
      - expr: count by (alertname, service, lock) (max_over_time(ALERTS{alertstate="firing"}[3m]))
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="MusterServiceDown", service="down"}', value: 1 }
          - { labels: '{alertname="MusterServiceDown", service="loop"}', value: 1 }
          - { labels: '{alertname="MusterLockVacant", lock="stuck"}', value: 1 }

  - name: a risk raises an alert if it lasts, and a truncated list only on the coordinator
    interval: 1m
    input_series:
      - { series: 'muster_lock_ineligible_standbys{job="lasting", instance="a", lock="db"}', values: "2x7" }
      - { series: 'muster_service_mixed_endpoints{job="lasting", instance="a", service="db"}', values: "1x7" }
      - { series: 'muster_problems{job="lasting", instance="a", type="timing-retained"}', values: "1x7" }
      - { series: 'muster_problems{job="lasting", instance="a", type="list-truncated"}', values: "1x7" }
      - { series: 'muster_coordinator{job="lasting", instance="a"}', values: "1x7" }
      - { series: 'muster_lock_ineligible_standbys{job="deploy", instance="a", lock="db"}', values: "2 2 2 stale" }
      - { series: 'muster_service_mixed_endpoints{job="deploy", instance="a", service="db"}', values: "1 1 1 stale" }
      - { series: 'muster_problems{job="deploy", instance="a", type="timing-retained"}', values: "1 1 1 0x4" }
      - { series: 'muster_problems{job="deploy", instance="b", type="list-truncated"}', values: "1x7" }
      - { series: 'muster_coordinator{job="deploy", instance="a"}', values: "1x7" }
    promql_expr_test:
      - expr: count by (job) (max_over_time(ALERTS{alertstate="firing"}[7m]))
        eval_time: 7m
        exp_samples:
          - { labels: '{job="lasting"}', value: 4 }

  - name: removing the last dead member ends the alert about its death
    interval: 15s
    input_series:
      - { series: 'muster_events_total{job="removed", instance="a", type="member-dead"}', values: "0 1x8" }
      - { series: 'muster_members{job="removed", instance="a", state="dead"}', values: "0 1x8" }
      - { series: 'muster_members_removed{job="removed", instance="a"}', values: "0x3 1x5" }
      - { series: 'muster_events_total{job="one-of-two", instance="a", type="member-dead"}', values: "0 2x8" }
      - { series: 'muster_members{job="one-of-two", instance="a", state="dead"}', values: "0 2x8" }
      - { series: 'muster_members_removed{job="one-of-two", instance="a"}', values: "0x3 1x5" }
      # One member was removed long ago. Another one dies and returns.
      - { series: 'muster_events_total{job="returned", instance="a", type="member-dead"}', values: "1 2x8" }
      - { series: 'muster_members{job="returned", instance="a", state="dead"}', values: "1 2 1x7" }
      - { series: 'muster_members_removed{job="returned", instance="a"}', values: "1x9" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="MusterDead", alertstate="firing"})
        eval_time: 45s
        exp_samples:
          - { labels: '{}', value: 3 }
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="MusterDead", job="one-of-two"}', value: 1 }
          - { labels: '{alertname="MusterDead", job="returned"}', value: 1 }
