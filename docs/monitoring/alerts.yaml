# Alert rules for Prometheus (rule_files). One job is one cluster. docs/operations.md says how to use them.
groups:
  - name: tideline
    rules:
      - alert: TidelineUnreachable
        expr: absent(tideline_raft_has_leader)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No node of Tideline answers Prometheus

      - alert: TidelineNoLeader
        expr: max by (job, topic, partition) (tideline_raft_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.topic }}/{{ $labels.partition }} has no leader and takes no writes'
          description: 'Most of its nodes are away. `tideline cluster status` names those to start.'

      - alert: TidelineReplicasMissing
        expr: max by (job, code) (tideline_cluster_problems{code=~"node-away|copy-missing|copy-lost"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A node or partition replicas are missing ({{ $labels.code }})'
          description: '`tideline cluster status` lists the affected nodes and partitions, and how to fix them.'

      # This covers every code without an alert of its own, such as release-missing and restart-due.
      - alert: TidelineProblem
        expr: max by (job, code) (tideline_cluster_problems{code!~"node-away|copy-missing|copy-lost|disk-.*|view-(dead-letters|halted|rejected|stalled|unbuildable)|catalog-down|memory-full|intake-(stopped|gap)|outlet-(stopped|skipped|throttled)|slot-large|index-missing"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The cluster has a problem: {{ $labels.code }}'
          description: '`tideline cluster status` describes the problem and how to fix it.'

      - alert: TidelineIndexMissing
        expr: max by (job) (tideline_cluster_problems{code="index-missing"}) > 0
        labels: { severity: info }
        annotations:
          summary: A query of the application has no index, and is near its limit or has been refused
          description: '`tideline cluster status` names the view, and the index that its developers should add.'

      - alert: TidelineDiskNearlyFull
        expr: tideline_node_disk_free_bytes < 20 * 2^30 and tideline_node_disk_free_bytes <= 0.2 * tideline_node_disk_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left'

      - alert: TidelineDiskFull
        expr: max by (job) (tideline_cluster_problems{code="disk-full"}) > 0
        labels: { severity: critical }
        annotations:
          summary: A disk is full, so its node cannot store new records
          description: '`tideline cluster status` shows the command that frees the most space.'

      - alert: TidelineMemoryFull
        expr: max by (job) (tideline_cluster_problems{code="memory-full"}) > 0
        labels: { severity: critical }
        annotations:
          summary: The views of a node are at --memory-max, or its heap is full, so writes to its partitions are refused

      # A view whose code was corrected under its version still answers, so TidelineProblem only warns of that.
      - alert: TidelineViewStopped
        expr: max by (job, view, code) (tideline_view_problems{code!="view-code-changed"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'View {{ $labels.view }} does not answer as it should ({{ $labels.code }})'
          description: 'The nodes stay ready for their other views. `tideline cluster status` says why.'

      # A difference that a rebuild mends each time never lasts long enough to be a problem in the status.
      - alert: TidelineViewsDiffer
        expr: sum by (job, view) (increase(tideline_view_digest_mismatches_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'View {{ $labels.view }} has differed between nodes'
          description: 'Its functions use something besides their arguments, the nodes run different code, or memory was damaged.'

      # The label becomes the name by which the view is read, also for a version (totals@2) or the first stage of an aggregate of events.
      - alert: TidelineDeadLetters
        expr: |
          max by (job, view) (
            label_replace(
              label_replace(tideline_view_dead_letters, "id", "$1", "view", "(.*)"),
              "view", "$1$2", "id", `(?:__tideline\.(.+)\.\d+\.\d+|([^@]+))(?:@.*)?`
            )
          ) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'View {{ $labels.view }} leaves out rows or events that it cannot compute'
          description: '`tideline view dead-letters {{ $labels.view }}` lists them. Correct them, or replay or discard the events.'

      - alert: TidelineDatabaseDown
        expr: max by (job) (tideline_cluster_problems{code="catalog-down"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The database of the archive does not answer, so expired entries wait in memory

      - alert: TidelineViewLag
        expr: max by (job, instance, view) (tideline_view_lag_seconds) > 30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'View {{ $labels.view }} on {{ $labels.instance }} is {{ $value | humanizeDuration }} behind its log'

      - alert: TidelineIntakeStopped
        expr: max by (job) (tideline_cluster_problems{code="intake-stopped"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Topics have stopped following PostgreSQL or Kafka, so their default reads fail
          description: '`tideline cluster status` names the source, and says why.'

      - alert: TidelineSlotLarge
        expr: max by (job) (tideline_cluster_problems{code="slot-large"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: PostgreSQL retains much of its log for the cluster, and its disk may fill
          description: '`tideline intake list` shows the retained bytes. Watch pg_replication_slots too, since a stopped cluster reports nothing.'

      - alert: TidelineChangesMissing
        expr: max by (job, code) (tideline_cluster_problems{code=~"intake-gap|outlet-stopped"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'A topic or a table lacks changes of the other side ({{ $labels.code }})'
          description: '`tideline cluster status` names it, and says what to do.'

      - alert: TidelineIntakeLag
        expr: max by (job, source) (tideline_intake_lag_seconds and tideline_intake_up == 1) > 30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The intake of {{ $labels.source }} is {{ $value | humanizeDuration }} behind, and default reads wait for it'

      # A group that catches up is well, however far behind it is.
      - alert: TidelineGroupLag
        expr: |
          sum by (job, group, topic) (tideline_consumergroup_lag) > 1000
          and sum by (job, group, topic) (deriv(tideline_consumergroup_lag[10m])) >= 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Group {{ $labels.group }} is {{ $value | humanize }} records of {{ $labels.topic }} behind, and does not catch up'

      - alert: TidelineGroupStuck
        expr: max by (job, group, topic) (tideline_consumergroup_stuck_partitions) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Group {{ $labels.group }} is stuck in topic {{ $labels.topic }}'
          description: '`tideline group describe` shows the record and the error.'

      - alert: TidelineEntryNearlyFull
        expr: sum by (job, view) (increase(tideline_view_nearly_full_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'An entry of view {{ $labels.view }} has grown to 80 % of its size limit'
          description: 'The log of the node names its key. Queues of BullMQ need `removeOnComplete`.'

      - alert: TidelineArchiveFails
        expr: sum by (job, instance, view) (increase(tideline_view_archive_failures_total[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The archive of view {{ $labels.view }} on {{ $labels.instance }} takes no entries; they wait in memory'
          description: 'The check `catalog` of /readyz?verbose has the error of the database.'

      - alert: TidelineArchiveRefused
        expr: sum by (job, instance, view) (increase(tideline_view_archive_refused_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'Entries of view {{ $labels.view }} expired on {{ $labels.instance }} without being archived'
          description: 'The database refuses their content. The log of the node names them.'

      - alert: TidelineArchiveIncomplete
        expr: max by (job, instance, view) (tideline_view_archive_incomplete) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The archive of view {{ $labels.view }} on {{ $labels.instance }} lacks entries that other nodes have'

      # The times suit a daily backup. An incomplete backup does not count.
      - alert: TidelineBackupOld
        expr: time() - (max by (job) (tideline_backup_last_success_timestamp_seconds) > 0) > 26 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The last complete backup is {{ $value | humanizeDuration }} old'
          description: 'The output of `tideline backup` says why it fails, or which partitions it cannot save.'

      - alert: TidelineNoBackup
        expr: max by (job) (tideline_backup_last_success_timestamp_seconds) == 0
        for: 26h
        labels: { severity: warning }
        annotations:
          summary: The cluster has no complete backup
          description: 'Run `tideline backup`. A restored cluster needs a new folder.'
