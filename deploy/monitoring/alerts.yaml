# Alerts for Prometheus. Each process of a job exports what it knows of the job, so the rules take the greatest or
# least value of all. Thresholds suit a job with checkpoints each second: adapt them to yours.
groups:
  - name: sabot
    rules:
      - alert: SabotStuck
        expr: max by (job_name) (sabot_stuck) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Part of job {{ $labels.job_name }} makes no progress
          description: The job's page and sabot status name the reason.

      - alert: SabotDoesNotCommit
        expr: min by (job_name) (sabot_commit_age_seconds) > 120 and max by (job_name) (sabot_lag_rows) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.job_name }} has input, but has not committed a checkpoint for two minutes
          description: Results are not published until the next commit. See whether workers are connected, and the bucket answers.

      - alert: SabotBucketFails
        expr: max by (job_name) (sabot_storage_trouble_seconds) > 30
        labels: {severity: critical}
        annotations:
          summary: The bucket of job {{ $labels.job_name }} has been failing for {{ $value | humanizeDuration }}
          description: The job waits and resumes when the bucket responds. sabot status shows the call that fails.

      - alert: SabotRowsLost
        expr: max by (job_name) (increase(sabot_rows_lost_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Input of job {{ $labels.job_name }} was deleted before it was read
          description: The retention of the topic or stream is shorter than the job's lag.

      - alert: SabotLags
        expr: max by (job_name, source) (sabot_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} reads {{ $labels.source }} {{ $value | humanizeDuration }} late
          description: The job's page shows the operator that limits it. More workers help if its lanes are busy.

      - alert: SabotNeedsWorkers
        expr: max by (job_name) (sabot_workers) < max by (job_name) (sabot_workers_wanted)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} has {{ $value }} workers, fewer than it needs
          description: The autoscaler may have reached its maximum, or new workers cannot start.

      - alert: SabotDeadLetters
        expr: max by (job_name) (increase(sabot_dead_letters_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.job_name }} could not process {{ $value | humanize }} rows in ten minutes
          description: The page lists them by reason, with the raw records.

      - alert: SabotWorkersRestart
        expr: sum by (job_name) (increase(sabot_worker_restarts_total[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: Workers of job {{ $labels.job_name }} restart again and again
          description: Their logs have the error.
