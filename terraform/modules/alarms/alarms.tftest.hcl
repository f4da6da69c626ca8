mock_provider "aws" {}

run "zero_disables_an_alarm" {
  command = plan
  variables {
    job            = "flights"
    period         = 300
    always_running = true
    alarms         = { lag = 0, stalled = 60, slow_sink = 0, failed = 1, dead_letters = 0, failing_rows = 0, late_rows = 0, files_set_aside = 0, retained_log_bytes = 0, retained_log_percent = 0, actions = [] }
  }
  assert {
    condition = { for a in aws_cloudwatch_metric_alarm.job : a.alarm_name => a.treat_missing_data } == {
      sabot-flights-stalled = "breaching"
      sabot-flights-failed  = "notBreaching"
    }
    error_message = "the module creates other alarms"
  }
}

run "an_alarm_names_its_sink" {
  command = plan
  variables {
    job            = "flights"
    period         = 300
    always_running = true
    alarms         = { lag = 0, stalled = 0, slow_sink = 60, sinks = ["delays"], failed = 0, dead_letters = 0, failing_rows = 0, late_rows = 0, files_set_aside = 0, retained_log_bytes = 0, retained_log_percent = 0, actions = [] }
  }
  assert {
    condition = { for a in aws_cloudwatch_metric_alarm.sink : a.alarm_name => a.dimensions.Sink } == {
      sabot-flights-slow-sink-delays = "delays"
    }
    error_message = "the sink has no alarm of its own"
  }
}

run "a_retained_log_has_alarms" {
  command = plan
  variables {
    job            = "flights"
    period         = 300
    always_running = true
    alarms         = { lag = 0, stalled = 0, slow_sink = 0, failed = 0, dead_letters = 0, failing_rows = 0, late_rows = 0, files_set_aside = 0, retained_log_bytes = 1000, retained_log_percent = 50, rds_instances = ["shop"], actions = [] }
  }
  assert {
    condition = { for a in aws_cloudwatch_metric_alarm.job : a.metric_name => a.threshold if endswith(a.alarm_description, "#retained-log") } == {
      RetainedLogBytes   = 1000
      RetainedLogPercent = 50
    }
    error_message = "the module creates other alarms"
  }
  assert {
    condition     = { for a in aws_cloudwatch_metric_alarm.rds : a.dimensions.DBInstanceIdentifier => a.threshold } == { shop = 1000 }
    error_message = "nothing watches the slot while the job is down"
  }
}
