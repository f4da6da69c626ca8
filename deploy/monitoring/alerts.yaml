# Alerts for Prometheus. Each process of a job exports what it knows of the job, so the rules take the greatest or
# least value of all. Thresholds suit a job with checkpoints each second: adapt them to yours.
groups:
  - name: sabot
    rules:
      - alert: SabotFailed
        expr: max by (job_name) (max_over_time(sabot_failed[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: A process of job {{ $labels.job_name }} has failed
          description: The job's page and sabot status show the error and what to do.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#failed

      # A process that keeps exiting exports no metrics. The Helm chart's ServiceMonitor sets job="sabot".
      - alert: SabotDown
        expr: avg_over_time(up{job="sabot"}[5m]) < 0.5 and up{job="sabot"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Process {{ $labels.instance }} is down most of the time
          description: If it has stored a failure, sabot status shows it. Otherwise, check its log and events.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#processes-are-down

      # Every process exports the first metric, and only the leader exports the second.
      - alert: SabotNoLeader
        expr: count by (job_name) (sabot_storage_trouble_seconds) unless count by (job_name) (sabot_stuck)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} has no leading coordinator
          description: If a coordinator has stored a failure, sabot status shows it. Otherwise, check their logs.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#processes-are-down

      - alert: SabotStuck
        expr: max by (job_name) (sabot_stuck) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Part of job {{ $labels.job_name }} makes no progress
          description: The job's page and sabot status name the reason.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#stalled

      - alert: SabotStalled
        expr: max by (job_name) (sabot_stalled_seconds) > 120
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Work of job {{ $labels.job_name }} has been waiting for {{ $value | humanizeDuration }}
          description: Results are not published until the next commit. The job's page and sabot status name the cause.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#stalled

      - alert: SabotBucketFails
        expr: max by (job_name) (sabot_storage_trouble_seconds) > 30
        labels: {severity: critical}
        annotations:
          summary: The bucket of job {{ $labels.job_name }} has been failing for {{ $value | humanizeDuration }}
          description: The job waits and resumes when the bucket responds. sabot status shows the call that fails.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#bucket-outage

      - alert: SabotRowsLost
        expr: max by (job_name) (increase(sabot_rows_lost_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Input of job {{ $labels.job_name }} was deleted before it was read
          description: The retention of the topic or stream is shorter than the job's lag.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#lost-rows

      - alert: SabotLags
        expr: max by (job_name, source) (sabot_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} reads {{ $labels.source }} {{ $value | humanizeDuration }} late
          description: The job's page shows the operator that limits it. More workers help if its lanes are busy.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#lag

      - alert: SabotSlowSink
        expr: >-
          max by (job_name, sink) (sabot_sink_delay_seconds) > 120
          or max by (job_name, sink) (max_over_time(sabot_sink_congested[1m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Sink {{ $labels.sink }} of job {{ $labels.job_name }} does not keep up
          description: Its destination is slow, locked or unreachable. sabot status shows the backlog, and whether sources are paused.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#slow-sink

      - alert: SabotRetainsLog
        # The series has gaps while workers restart, which must not reset the alert.
        expr: >-
          max by (job_name, source) (max_over_time(sabot_retained_log_bytes[2m])) > 5 * 2^30
          or max by (job_name, source) (max_over_time(sabot_retained_log_bytes[2m]))
          > 0.5 * max by (job_name, source) (max_over_time(sabot_retained_log_limit_bytes[2m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The database of {{ $labels.source }} retains {{ $value | humanize1024 }}B of log for job {{ $labels.job_name }}
          description: Its disk may fill up, or it may give up the job's replication slot. sabot status names the slot.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#retained-log

      - alert: SabotNeedsWorkers
        expr: max by (job_name) (sabot_workers) < max by (job_name) (sabot_workers_wanted)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} has {{ $value }} workers, fewer than it needs
          description: The autoscaler may have reached its maximum, or new workers cannot start.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#too-few-workers

      - alert: SabotDeadLetters
        expr: max by (job_name) (increase(sabot_dead_letters_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} could not process {{ $value | humanize }} rows in ten minutes
          description: The page lists them by reason, with the raw records.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#dead-letters

      - alert: SabotFailingRows
        expr: max by (job_name) (sabot_failing_rows) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} fails on {{ $value | humanize }} current rows
          description: The results omit them until they are corrected at their source. The page lists them by reason.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#failing-rows

      - alert: SabotLateRows
        expr: max by (job_name) (increase(sabot_rows_late_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} has had {{ $value | humanize }} late rows in ten minutes
          description: They may be missing from its results. The page names the operator.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#late-rows

      - alert: SabotFilesSetAside
        expr: max by (job_name) (sabot_files_set_aside) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} cannot read {{ $value }} of its input files
          description: sabot status lists each file with its error.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#files-set-aside

      - alert: SabotBucketDamaged
        expr: max by (job_name) (sabot_damaged_objects) > 0
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} has lost {{ $value }} objects of its state or savepoints
          description: Restore the objects, or run sabot recover.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#damaged-bucket

      - alert: SabotWorkersRestart
        expr: sum by (job_name) (increase(sabot_worker_restarts_total[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: Workers of job {{ $labels.job_name }} restart again and again
          description: Their logs have the error.
          runbook_url: https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md#worker-restarts
