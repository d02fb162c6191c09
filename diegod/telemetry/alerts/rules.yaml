# Prometheus alerting rules for diegod. `diegod alerts show NAME` prints an alert's runbook.
#
# The rules expect one scrape job per cluster, and distinguish clusters by the `job` label. Only the
# active brain (scheduler) reports cluster-wide metrics.
groups:
  - name: diegod
    rules:
      - alert: DiegodUnreachable
        expr: up{job=~"diegod.*"} == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          runbook: diegod alerts show DiegodUnreachable

      - alert: DiegodNotReady
        expr: diegod_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"
          runbook: diegod alerts show DiegodNotReady

      - alert: DiegodRoleRestarts
        expr: increase(diegod_role_restarts_total[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "roles on {{ $labels.instance }} keep restarting"
          runbook: diegod alerts show DiegodRoleRestarts

      - alert: DiegodNoLeader
        expr: sum by (job) (diegod_bbs_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the BBS has no leader, so the cluster accepts no changes"
          runbook: diegod alerts show DiegodNoLeader

      - alert: DiegodNoActiveBrain
        expr: sum by (job) (diegod_brain_active) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "no brain is active, so nothing is placed, moved or repaired"
          runbook: diegod alerts show DiegodNoActiveBrain

      - alert: DiegodFollowerBehind
        expr: diegod_bbs_follower_lag_entries > 5000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "member {{ $labels.member }} is {{ $value }} log entries behind the leader"
          runbook: diegod alerts show DiegodFollowerBehind

      - alert: DiegodSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(diegod_bbs_write_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 write latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          runbook: diegod alerts show DiegodSlowWrites

      - alert: DiegodBbsAlarm
        expr: diegod_bbs_alarms > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the BBS member on {{ $labels.instance }} has an alarm; run diegod status to see it"
          runbook: diegod alerts show DiegodBbsAlarm

      - alert: DiegodHostFault
        expr: max by (about, kind) (diegod_host_alarms) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.about }} has a fault of the kind {{ $labels.kind }}; run diegod status to see the fix"
          runbook: diegod alerts show DiegodHostFault

      - alert: DiegodBbsDiskFull
        expr: diegod_bbs_free_disk_bytes < 2 * 1024 * 1024 * 1024
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "only {{ $value | humanize1024 }}B of disk space is left for the store on {{ $labels.instance }}"
          runbook: diegod alerts show DiegodBbsDiskFull

      - alert: DiegodBackupOld
        expr: time() - diegod_bbs_backup_timestamp_seconds > 2 * diegod_bbs_backup_interval_seconds
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the backup of the cluster state on {{ $labels.instance }} is overdue"
          runbook: diegod alerts show DiegodBackupOld

      - alert: DiegodNoBackups
        expr: >-
          count by (job) (diegod_bbs_leader)
          unless on (job) count by (job) (diegod_bbs_backup_interval_seconds)
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "no BBS member has automatic backups enabled"
          runbook: diegod alerts show DiegodNoBackups

      - alert: DiegodVolumeBackupOld
        expr: time() - diegod_schedule_success_timestamp_seconds{schedule=~"backup-.+"} > 8 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.schedule }} has not succeeded for {{ $value | humanizeDuration }}"
          runbook: diegod alerts show DiegodVolumeBackupOld

      - alert: DiegodVolumeReplicaLag
        expr: diegod_volume_replica_lag_seconds > ignoring (replica) group_left diegod_volume_max_loss_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the replica of volume {{ $labels.volume }} on {{ $labels.replica }} is {{ $value | humanizeDuration }} behind"
          runbook: diegod alerts show DiegodVolumeReplicaLag

      - alert: DiegodVolumeNearlyFull
        expr: max by (job, volume) (diegod_volume_used_bytes) / max by (job, volume) (diegod_volume_size_bytes) > 0.85
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }} uses {{ $value | humanizePercentage }} of its size"
          runbook: diegod alerts show DiegodVolumeNearlyFull

      - alert: DiegodVolumeTooFewCopies
        expr: max by (job, volume) (diegod_volume_missing_copies) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }} lacks {{ $value }} of its copies"
          runbook: diegod alerts show DiegodVolumeTooFewCopies

      - alert: DiegodDatabaseAtRisk
        expr: max(diegod_problems{alert="DiegodDatabaseAtRisk"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A database has an alarm; run diegod status to see the fix
          runbook: diegod alerts show DiegodDatabaseAtRisk

      - alert: DiegodDatabaseFailedOver
        expr: max(diegod_database_failovers) > 0
        labels: {severity: warning}
        annotations:
          summary: A replicated database has failed over; run diegod status to see the cause
          runbook: diegod alerts show DiegodDatabaseFailedOver

      - alert: DiegodCommitNotDeployed
        expr: max(diegod_deployment_alarms) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: An app's newest commit is not deployed; run diegod status to see why
          runbook: diegod alerts show DiegodCommitNotDeployed

      - alert: DiegodVolumeAtRisk
        expr: max by (job) (diegod_volumes_at_risk) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} volumes are unavailable, were rolled back, or could not fail over"
          runbook: diegod alerts show DiegodVolumeAtRisk

      - alert: DiegodBackupDamaged
        expr: max by (job) (diegod_backup_damage_alarms) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "backups are damaged; run diegod backup status to see which"
          runbook: diegod alerts show DiegodBackupDamaged

      - alert: DiegodVolumeFailoverWaiting
        expr: max by (job, volume) (diegod_volume_primary_missing) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "volume {{ $labels.volume }} has lost its primary and has not failed over"
          runbook: diegod alerts show DiegodVolumeFailoverWaiting

      - alert: DiegodVolumeFailedOver
        expr: >-
          max by (job, volume, index) (diegod_volume_failover_complete_until_timestamp_seconds
          and time() - diegod_volume_failover_timestamp_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }} failed over: all writes until {{ $value | humanizeTimestamp }} survived"
          runbook: diegod alerts show DiegodVolumeFailedOver

      - alert: DiegodCertificateEnds
        expr: min by (job, certificate) (diegod_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the certificate {{ $labels.certificate }} expires in {{ $value | humanizeDuration }}"
          runbook: diegod alerts show DiegodCertificateEnds

      - alert: DiegodHttpsCertificateExpiring
        expr: time() - min by (job, certificate) (diegod_https_certificate_alarm_timestamp_seconds) > 0
        labels: {severity: critical}
        annotations:
          summary: "the HTTPS certificate {{ $labels.certificate }} expires soon, or has expired"
          runbook: diegod alerts show DiegodHttpsCertificateExpiring

      - alert: DiegodCellMissing
        expr: max by (job) (diegod_brain_missing_cells and diegod_brain_active == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} cells are missing"
          runbook: diegod alerts show DiegodCellMissing

      - alert: DiegodMassLoss
        expr: max by (job) (diegod_brain_mass_loss) > 0
        labels: {severity: critical}
        annotations:
          summary: "many cells were lost at once; their workloads are not being replaced yet"
          runbook: diegod alerts show DiegodMassLoss

      - alert: DiegodCellDiskFull
        expr: diegod_cell_disk_free_bytes / diegod_cell_disk_size_bytes < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "only {{ $value | humanizePercentage }} of the cell's disk on {{ $labels.instance }} is free"
          runbook: diegod alerts show DiegodCellDiskFull

      - alert: DiegodWorkWaits
        expr: max by (job) (diegod_brain_waiting and diegod_brain_active == 1) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "tasks or instances have been waiting for a cell for 15 minutes"
          runbook: diegod alerts show DiegodWorkWaits

      - alert: DiegodWorkloadDown
        expr: max by (job, domain, subject) (diegod_problems{alert="DiegodWorkloadDown"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.subject }} cannot serve; run diegod status to see the cause"
          runbook: diegod alerts show DiegodWorkloadDown

      - alert: DiegodLrpShort
        expr: max by (job, domain, lrp) (diegod_lrp_missing_instances) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.lrp }} is missing {{ $value }} instances"
          runbook: diegod alerts show DiegodLrpShort

      - alert: DiegodCrashLoop
        expr: max by (job, domain, lrp) (diegod_lrp_crash_looping_instances) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} instances of {{ $labels.lrp }} are in a crash loop"
          runbook: diegod alerts show DiegodCrashLoop

      - alert: DiegodSiteFailing
        expr: max(diegod_problems{alert="DiegodSiteFailing"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} sites answer many requests with 5xx; run diegod status to see which"
          runbook: diegod alerts show DiegodSiteFailing

      - alert: DiegodScheduleFailed
        expr: max by (job, schedule) (diegod_schedule_failed) > 0
        labels: {severity: warning}
        annotations:
          summary: "the last run of schedule {{ $labels.schedule }} failed"
          runbook: diegod alerts show DiegodScheduleFailed

      - alert: DiegodScheduleHung
        expr: max by (job, schedule) (diegod_schedule_hung) > 0
        labels: {severity: warning}
        annotations:
          summary: "schedule {{ $labels.schedule }} skips its runs, because one does not finish"
          runbook: diegod alerts show DiegodScheduleHung

      - alert: DiegodMemoryNearLimit
        expr: >-
          container_memory_working_set_bytes{lrp!=""}
          / (container_spec_memory_limit_bytes{lrp!=""} > 0) > 0.95
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "instance {{ $labels.index }} of {{ $labels.lrp }} is close to its memory limit"
          runbook: diegod alerts show DiegodMemoryNearLimit
