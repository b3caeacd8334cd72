# promtool test rules docs/monitoring/alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster raises nothing
    interval: 1m
    input_series:
      - { series: 'tideline_raft_has_leader{job="t", instance="a", topic="orders", partition="0"}', values: '1x180' }
      - { series: 'tideline_node_disk_free_bytes{job="t", instance="a"}', values: '100000000000x180' }
      - { series: 'tideline_node_disk_bytes{job="t", instance="a"}', values: '900000000000x180' }
      - { series: 'tideline_view_lag_seconds{job="t", instance="a", view="orders", partition="0"}', values: '0.1x180' }
      - {
          series: 'tideline_view_archive_failures_total{job="t", instance="a", view="orders", partition="0"}',
          values: '3x180',
        }
      - {
          series: 'tideline_view_archive_refused_total{job="t", instance="a", view="orders", partition="0"}',
          values: '3x180',
        }
      - {
          series: 'tideline_view_nearly_full_total{job="t", instance="a", view="orders", partition="0"}',
          values: '2x180',
        }
      - {
          series: 'tideline_view_archive_incomplete{job="t", instance="a", view="orders", partition="0"}',
          values: '0x180',
        }
      # This group is far behind, and catches up.
      - {
          series: 'tideline_consumergroup_lag{job="t", instance="a", group="bills", topic="orders", partition="0"}',
          values: '900000-1000x180',
        }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 3h, exp_samples: [] }

  - name: a partition whose leader one node still knows has one
    interval: 1m
    input_series:
      - { series: 'tideline_raft_has_leader{job="t", instance="a", topic="orders", partition="0"}', values: '0x10' }
      - { series: 'tideline_raft_has_leader{job="t", instance="b", topic="orders", partition="0"}', values: '1x4 0x6' }
    alert_rule_test:
      - { alertname: TidelineNoLeader, eval_time: 4m, exp_alerts: [] }
      - alertname: TidelineNoLeader
        eval_time: 7m
        exp_alerts:
          - exp_labels: { job: t, topic: orders, partition: '0', severity: critical }
            exp_annotations:
              summary: orders/0 has no leader and takes no writes
              description: 'Most of its nodes are away. `tideline cluster status` names those to start.'

  - name: no node answers
    interval: 1m
    input_series: []
    alert_rule_test:
      - alertname: TidelineUnreachable
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: No node of Tideline answers Prometheus }

  - name: what the status finds wrong, though another node comes to lead the metadata
    interval: 1m
    input_series:
      - { series: 'tideline_cluster_problems{job="t", instance="a", code="copy-missing"}', values: '1x10' }
      - { series: 'tideline_cluster_problems{job="t", instance="b", code="copy-missing"}', values: '_x10 1x20' }
      - { series: 'tideline_cluster_problems{job="t", instance="b", code="log-held"}', values: '2x30' }
      - { series: 'tideline_cluster_problems{job="t", instance="b", code="disk-full"}', values: '1x30' }
      - { series: 'tideline_cluster_problems{job="t", instance="b", code="index-missing"}', values: '1x30' }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing", alertname!="TidelineUnreachable"}'
        eval_time: 20m
        exp_samples:
          - {
              labels: 'ALERTS{alertname="TidelineReplicasMissing", alertstate="firing", code="copy-missing", job="t", severity="warning"}',
              value: 1,
            }
          - {
              labels: 'ALERTS{alertname="TidelineProblem", alertstate="firing", code="log-held", job="t", severity="warning"}',
              value: 1,
            }
          - {
              labels: 'ALERTS{alertname="TidelineIndexMissing", alertstate="firing", job="t", severity="info"}',
              value: 1,
            }
          - {
              labels: 'ALERTS{alertname="TidelineDiskFull", alertstate="firing", job="t", severity="critical"}',
              value: 1,
            }

  - name: disks, lag and archives
    interval: 1m
    input_series:
      - { series: 'tideline_node_disk_free_bytes{job="t", instance="a"}', values: '10737418240x90' }
      - { series: 'tideline_node_disk_bytes{job="t", instance="a"}', values: '107374182400x90' }
      # A small disk with much room is well, and so is a large one with 20 GiB.
      - { series: 'tideline_node_disk_free_bytes{job="t", instance="b"}', values: '10737418240x90' }
      - { series: 'tideline_node_disk_bytes{job="t", instance="b"}', values: '21474836480x90' }
      - { series: 'tideline_view_lag_seconds{job="t", instance="a", view="orders", partition="0"}', values: '90x90' }
      - {
          series: 'tideline_consumergroup_lag{job="t", instance="a", group="bills", topic="orders", partition="0"}',
          values: '5000x90',
        }
      - {
          series: 'tideline_view_archive_failures_total{job="t", instance="a", view="orders", partition="0"}',
          values: '0+1x90',
        }
      - {
          series: 'tideline_view_archive_refused_total{job="t", instance="a", view="orders", partition="0"}',
          values: '0x60 1x30',
        }
      # Each node that has the view counts the entry.
      - {
          series: 'tideline_view_nearly_full_total{job="t", instance="a", view="orders", partition="0"}',
          values: '0x60 1x30',
        }
      - {
          series: 'tideline_view_nearly_full_total{job="t", instance="b", view="orders", partition="0"}',
          values: '0x60 1x30',
        }
      - {
          series: 'tideline_view_archive_incomplete{job="t", instance="a", view="orders", partition="0"}',
          values: '1x90',
        }
    alert_rule_test:
      - alertname: TidelineDiskNearlyFull
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: t, instance: a, severity: warning }
            exp_annotations: { summary: The disk of a has 10GiB left }
      - alertname: TidelineViewLag
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: t, instance: a, view: orders, severity: warning }
            exp_annotations: { summary: View orders on a is 1m 30s behind its log }
      - alertname: TidelineGroupLag
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: t, group: bills, topic: orders, severity: warning }
            exp_annotations: { summary: 'Group bills is 5k records of orders behind, and does not catch up' }
      - alertname: TidelineEntryNearlyFull
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: t, view: orders, severity: warning }
            exp_annotations:
              summary: An entry of view orders has grown to 80 % of its size limit
              description: 'The log of the node names its key. Queues of BullMQ need `removeOnComplete`.'
      - alertname: TidelineArchiveFails
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: t, instance: a, view: orders, severity: warning }
            exp_annotations:
              summary: The archive of view orders on a takes no entries; they wait in memory
              description: 'The check `catalog` of /readyz?verbose has the error of the database.'
      - alertname: TidelineArchiveRefused
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: t, instance: a, view: orders, severity: warning }
            exp_annotations:
              summary: Entries of view orders expired on a without being archived
              description: 'The database refuses their content. The log of the node names them.'
      - alertname: TidelineArchiveIncomplete
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: t, instance: a, view: orders, severity: warning }
            exp_annotations: { summary: The archive of view orders on a lacks entries that other nodes have }

  - name: a backup is old a good day after the newest one that any node knows
    interval: 5m
    input_series:
      - {
          series: 'tideline_backup_last_success_timestamp_seconds{job="t", instance="a"}',
          values: '1x11 3600x348 108000x12',
        }
      - { series: 'tideline_backup_last_success_timestamp_seconds{job="t", instance="b"}', values: '0x372' }
    alert_rule_test:
      - { alertname: TidelineBackupOld, eval_time: 27h, exp_alerts: [] }
      - alertname: TidelineBackupOld
        eval_time: 28h
        exp_alerts:
          - exp_labels: { job: t, severity: warning }
            exp_annotations:
              summary: The last complete backup is 1d 3h 0m 0s old
              description: 'The output of `tideline backup` says why it fails, or which partitions it cannot save.'
      - { alertname: TidelineBackupOld, eval_time: 31h, exp_alerts: [] }
      - { alertname: TidelineNoBackup, eval_time: 28h, exp_alerts: [] }

  - name: a new cluster has a day for its first backup
    interval: 5m
    input_series:
      - { series: 'tideline_backup_last_success_timestamp_seconds{job="t", instance="a"}', values: '0x340' }
    alert_rule_test:
      - { alertname: TidelineNoBackup, eval_time: 25h, exp_alerts: [] }
      - { alertname: TidelineBackupOld, eval_time: 27h, exp_alerts: [] }
      - alertname: TidelineNoBackup
        eval_time: 27h
        exp_alerts:
          - exp_labels: { job: t, severity: warning }
            exp_annotations:
              summary: The cluster has no complete backup
              description: 'Run `tideline backup`. A restored cluster needs a new folder.'

  - name: a view that has halted on all nodes is one alert, and so is their database
    interval: 1m
    input_series:
      - {
          series: 'tideline_view_problems{job="tideline", instance="a", view="totals", code="view-halted"}',
          values: 1x20,
        }
      - {
          series: 'tideline_view_problems{job="tideline", instance="b", view="totals", code="view-halted"}',
          values: 1x20,
        }
      - { series: 'tideline_cluster_problems{job="tideline", instance="a", code="view-halted"}', values: 1x20 }
      - { series: 'tideline_cluster_problems{job="tideline", instance="a", code="catalog-down"}', values: 1x20 }
      - { series: 'tideline_cluster_problems{job="tideline", instance="a", code="memory-full"}', values: 1x20 }
    alert_rule_test:
      - eval_time: 1m
        alertname: TidelineMemoryFull
        exp_alerts:
          - exp_labels: { severity: critical, job: tideline }
            exp_annotations:
              summary: The views of a node are at --memory-max, or its heap is full, so writes to its partitions are refused
      - eval_time: 3m
        alertname: TidelineViewStopped
        exp_alerts:
          - exp_labels: { severity: critical, job: tideline, view: totals, code: view-halted }
            exp_annotations:
              summary: View totals does not answer as it should (view-halted)
              description: 'The nodes stay ready for their other views. `tideline cluster status` says why.'
      - eval_time: 3m
        alertname: TidelineDatabaseDown
        exp_alerts:
          - exp_labels: { severity: warning, job: tideline }
            exp_annotations:
              summary: The database of the archive does not answer, so expired entries wait in memory
      - eval_time: 20m
        alertname: TidelineProblem

  - name: a view that has differed between nodes is an alert for a while, although it was built anew
    interval: 1m
    input_series:
      - series: 'tideline_view_digest_mismatches_total{job="tideline", instance="a", view="totals", partition="0"}'
        values: 0x2 1x30
    alert_rule_test:
      - eval_time: 5m
        alertname: TidelineViewsDiffer
        exp_alerts:
          - exp_labels: { severity: warning, job: tideline, view: totals }
            exp_annotations:
              summary: View totals has differed between nodes
              description: 'Its functions use something besides their arguments, the nodes run different code, or memory was damaged.'
      - eval_time: 25m
        alertname: TidelineViewsDiffer

  - name: dead letters are one alert for each view, under its name, until they are gone
    interval: 1m
    input_series:
      - {
          series: 'tideline_view_dead_letters{job="tideline", instance="a", view="totals@2", partition="0"}',
          values: 3x20 0x5,
        }
      - {
          series: 'tideline_view_dead_letters{job="tideline", instance="b", view="totals@2", partition="1"}',
          values: 1x20 0x5,
        }
      - {
          series: 'tideline_view_dead_letters{job="tideline", instance="a", view="__tideline.per.day.1.0@1+a1", partition="0"}',
          values: 1x20 0x5,
        }
      - {
          series: 'tideline_view_dead_letters{job="tideline", instance="a", view="per.day@1", partition="0"}',
          values: 0x25,
        }
      - {
          series: 'tideline_view_dead_letters{job="tideline", instance="a", view="clean@1", partition="0"}',
          values: 0x25,
        }
      - { series: 'tideline_cluster_problems{job="tideline", instance="a", code="view-dead-letters"}', values: 2x20 }
    alert_rule_test:
      - eval_time: 3m
        alertname: TidelineDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, job: tideline, view: totals }
            exp_annotations:
              summary: View totals leaves out rows or events that it cannot compute
              description: '`tideline view dead-letters totals` lists them. Correct them, or replay or discard the events.'
          - exp_labels: { severity: warning, job: tideline, view: per.day }
            exp_annotations:
              summary: View per.day leaves out rows or events that it cannot compute
              description: '`tideline view dead-letters per.day` lists them. Correct them, or replay or discard the events.'
      - { eval_time: 18m, alertname: TidelineProblem, exp_alerts: [] }
      - { eval_time: 23m, alertname: TidelineDeadLetters, exp_alerts: [] }

  - name: a group that is stuck at one record, however small its lag
    interval: 1m
    input_series:
      - series: 'tideline_consumergroup_stuck_partitions{job="t", instance="a", group="bills", topic="orders"}'
        values: '0 1 0 1x5'
    alert_rule_test:
      - { alertname: TidelineGroupStuck, eval_time: 4m, exp_alerts: [] }
      - alertname: TidelineGroupStuck
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: t, group: bills, topic: orders, severity: warning }
            exp_annotations:
              summary: Group bills is stuck in topic orders
              description: '`tideline group describe` shows the record and the error.'

  - name: each problem of an intake is one alert, and a slot without a limit is only a warning
    interval: 1m
    input_series:
      - { series: 'tideline_cluster_problems{job="t", instance="a", code="intake-stopped"}', values: 1x20 }
      - { series: 'tideline_cluster_problems{job="t", instance="a", code="intake-gap"}', values: 1x20 }
      - { series: 'tideline_cluster_problems{job="t", instance="a", code="slot-large"}', values: 1x20 }
      - { series: 'tideline_cluster_problems{job="t", instance="a", code="slot-unbounded"}', values: 1x20 }
      - { series: 'tideline_intake_up{job="t", instance="a", source="postgres"}', values: 0x20 }
      - { series: 'tideline_intake_lag_seconds{job="t", instance="a", source="postgres"}', values: 60x20 }
      - { series: 'tideline_intake_up{job="slow", instance="a", source="postgres"}', values: 1x20 }
      - { series: 'tideline_intake_lag_seconds{job="slow", instance="a", source="postgres"}', values: 60x20 }
    promql_expr_test:
      - expr: count by (job, alertname, severity, code) (ALERTS{alertstate="firing", job!=""})
        eval_time: 18m
        exp_samples:
          - { labels: '{job="t", alertname="TidelineIntakeStopped", severity="critical"}', value: 1 }
          - { labels: '{job="t", alertname="TidelineSlotLarge", severity="critical"}', value: 1 }
          - { labels: '{job="t", alertname="TidelineChangesMissing", severity="warning", code="intake-gap"}', value: 1 }
          - { labels: '{job="t", alertname="TidelineProblem", severity="warning", code="slot-unbounded"}', value: 1 }
          - { labels: '{job="slow", alertname="TidelineIntakeLag", severity="warning"}', value: 1 }
