# Run with: promtool test rules alerts_test.yaml
# Each test compares the set of firing alerts, so that an incident raises its own alert and no other.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: an idle job with old dead letters, a standby and a replaced worker raises no alert
    interval: 1m
    input_series:
      - {series: 'up{job="sabot", instance="leader"}', values: 1x60}
      - {series: 'up{job="sabot", instance="old"}', values: 1x10 0 0 stale}
      - {series: 'up{job="sabot", instance="new"}', values: _x11 0 0 1x47}
      - {series: 'sabot_storage_trouble_seconds{job_name="j", instance="leader"}', values: 0x60}
      - {series: 'sabot_storage_trouble_seconds{job_name="j", instance="standby"}', values: 0x60}
      - {series: 'sabot_commit_age_seconds{job_name="j"}', values: 0+60x60}
      - {series: 'sabot_stuck{job_name="j"}', values: 0x60}
      - {series: 'sabot_stalled_seconds{job_name="j"}', values: 0x60}
      - {series: 'sabot_failed{job_name="j"}', values: 0x60}
      - {series: 'sabot_retained_log_bytes{job_name="j", source="s"}', values: 400x60}
      - {series: 'sabot_retained_log_limit_bytes{job_name="j", source="s"}', values: 1000x60}
      - {series: 'sabot_dead_letters_total{job_name="j", instance="new"}', values: _x13 7x47}
      - {series: 'sabot_rows_late_total{job_name="j", instance="new"}', values: _x13 7x47}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: each incident raises its alert
    interval: 1m
    input_series:
      - {series: 'sabot_failed{job_name="failed"}', values: 0x17 1 0 0}
      - {series: 'up{job="sabot", instance="crashing"}', values: 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0}
      - {series: 'up{job="other", instance="other"}', values: 0x20}
      - {series: 'sabot_storage_trouble_seconds{job_name="leaderless"}', values: 0x20}
      - {series: 'sabot_stuck{job_name="stuck"}', values: 1x20}
      - {series: 'sabot_stalled_seconds{job_name="stalled"}', values: 0+60x20}
      - {series: 'sabot_storage_trouble_seconds{job_name="outage"}', values: 0x19 60}
      - {series: 'sabot_stuck{job_name="outage"}', values: 0x19 1}
      - {series: 'sabot_rows_lost_total{job_name="lost"}', values: 0x15 3x5}
      - {series: 'sabot_lag_seconds{job_name="lag", source="s"}', values: 400x20}
      - {series: 'sabot_sink_delay_seconds{job_name="sink", sink="out"}', values: 0+60x20}
      - {series: 'sabot_sink_congested{job_name="congested", sink="out"}', values: 1x20}
      - {series: 'sabot_retained_log_bytes{job_name="large log", source="s"}', values: 6000000000x17 stale 6000000000x1}
      - {series: 'sabot_retained_log_bytes{job_name="limited log", source="s"}', values: 600x20}
      - {series: 'sabot_retained_log_limit_bytes{job_name="limited log", source="s"}', values: 1000x20}
      - {series: 'sabot_workers{job_name="workers"}', values: 1x20}
      - {series: 'sabot_workers_wanted{job_name="workers"}', values: 2x20}
      - {series: 'sabot_dead_letters_total{job_name="dead"}', values: 0x15 1x5}
      - {series: 'sabot_failing_rows{job_name="failing"}', values: 3x20}
      - {series: 'sabot_failing_rows{job_name="repaired"}', values: 3x18 0x1}
      - {series: 'sabot_rows_late_total{job_name="late"}', values: 0x15 1x5}
      - {series: 'sabot_files_set_aside{job_name="files"}', values: 1x20}
      - {series: 'sabot_damaged_objects{job_name="damaged"}', values: 1x20}
      - {series: 'sabot_worker_restarts_total{job_name="restarts"}', values: 0+1x20}
    promql_expr_test:
      - expr: count by (alertname, job_name) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SabotFailed", job_name="failed"}', value: 1}
          - {labels: '{alertname="SabotDown"}', value: 1}
          - {labels: '{alertname="SabotNoLeader", job_name="leaderless"}', value: 1}
          - {labels: '{alertname="SabotStuck", job_name="stuck"}', value: 1}
          - {labels: '{alertname="SabotStalled", job_name="stalled"}', value: 1}
          - {labels: '{alertname="SabotBucketFails", job_name="outage"}', value: 1}
          - {labels: '{alertname="SabotRowsLost", job_name="lost"}', value: 1}
          - {labels: '{alertname="SabotLags", job_name="lag"}', value: 1}
          - {labels: '{alertname="SabotSlowSink", job_name="sink"}', value: 1}
          - {labels: '{alertname="SabotSlowSink", job_name="congested"}', value: 1}
          - {labels: '{alertname="SabotRetainsLog", job_name="large log"}', value: 1}
          - {labels: '{alertname="SabotRetainsLog", job_name="limited log"}', value: 1}
          - {labels: '{alertname="SabotNeedsWorkers", job_name="workers"}', value: 1}
          - {labels: '{alertname="SabotDeadLetters", job_name="dead"}', value: 1}
          - {labels: '{alertname="SabotFailingRows", job_name="failing"}', value: 1}
          - {labels: '{alertname="SabotLateRows", job_name="late"}', value: 1}
          - {labels: '{alertname="SabotFilesSetAside", job_name="files"}', value: 1}
          - {labels: '{alertname="SabotBucketDamaged", job_name="damaged"}', value: 1}
          - {labels: '{alertname="SabotWorkersRestart", job_name="restarts"}', value: 1}
