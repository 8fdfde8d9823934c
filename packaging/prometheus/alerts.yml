# Alerting rules for Prometheus. `goosefs fsadmin doctor` names the cause of each, and its remedy.
# They assume one cluster for each Prometheus. With several, add the label that tells them apart to each sum.
groups:
  - name: goosefs
    rules:
      - alert: GoosefsDataAtRisk
        expr: goosefs_cluster_files_at_risk > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "The only copy of {{ $value }} files is on a worker that cannot serve it"}
      - alert: GoosefsNoLeader
        expr: sum(goosefs_raft_leading) != 1 or absent(goosefs_raft_leading)
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "No master leads"}
      - alert: GoosefsMasterMissing
        expr: count(goosefs_raft_members) < max(goosefs_raft_members)
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "A master does not answer"}
      - alert: GoosefsJournalDiskFull
        expr: goosefs_raft_disk_full == 1
        labels: {severity: critical}
        annotations: {summary: "The disk of master {{ $labels.instance }} is full"}
      - alert: GoosefsNoWorker
        expr: Cluster_Workers == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No worker reports to the masters"}
      - alert: GoosefsFault
        expr: goosefs_cluster_faults{kind!="data_at_risk"} > 0
        for: 30s
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} faults of the kind {{ $labels.kind }}"}
      - alert: GoosefsCertificateEnds
        expr: goosefs_certificate_problems > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "A certificate of {{ $labels.instance }} is near its end, or cannot be used"}
      - alert: GoosefsChangesHeld
        expr: goosefs_writeback_held_changes{reason=~"parked|stopped"} > 0
        labels: {severity: warning}
        annotations: {summary: "Changes of {{ $labels.path }} are {{ $labels.reason }}"}
      - alert: GoosefsChangesFail
        expr: goosefs_writeback_held_changes{reason="failing"} > 0 and on (path) goosefs_writeback_oldest_age_seconds > 120
        labels: {severity: warning}
        annotations: {summary: "The source of {{ $labels.path }} does not take changes"}
      - alert: GoosefsChangesLag
        expr: goosefs_writeback_oldest_age_seconds > 900
        labels: {severity: info}
        annotations: {summary: "The source of {{ $labels.path }} is slower than its writers"}
      - alert: GoosefsDamagedChunks
        expr: increase(goosefs_cache_damaged_chunks_total[1h]) > 0
        labels: {severity: info}
        annotations: {summary: "Worker {{ $labels.instance }} has dropped cached data that failed its checksum"}
