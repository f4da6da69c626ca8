# Alarms on the metrics that a job writes to its log. The modules lambda and ecs use this module.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

locals {
  runbook = "https://github.com/sabot-stream/sabot/blob/main/docs/operate/runbook.md"

  alarms = {
    lag             = { metric = "LagSeconds", statistic = "Maximum", text = "is behind its input" }
    stalled         = { metric = "StalledSeconds", statistic = "Maximum", text = "is not committing its work" }
    slow-sink       = { metric = "SinkDelaySeconds", statistic = "Maximum", text = "has a slow sink, which the field Sink of its log names" }
    failed          = { metric = "Failed", statistic = "Maximum", text = "has failed, or its bucket is damaged" }
    dead-letters    = { metric = "DeadLetters", statistic = "Sum", text = "has rejected records" }
    failing-rows    = { metric = "FailingRows", statistic = "Maximum", text = "fails on some current rows" }
    late-rows       = { metric = "LateRows", statistic = "Sum", text = "has received late rows" }
    files-set-aside = { metric = "FilesSetAside", statistic = "Maximum", text = "cannot read some input files" }

    retained-log-bytes   = { metric = "RetainedLogBytes", statistic = "Maximum", text = "makes a database retain a large log", entry = "retained-log" }
    retained-log-percent = { metric = "RetainedLogPercent", statistic = "Maximum", text = "may soon lose its replication slot", entry = "retained-log" }
  }
  thresholds = { for name, _ in local.alarms : name => var.alarms[replace(name, "-", "_")] }
}

resource "aws_cloudwatch_metric_alarm" "job" {
  for_each            = { for name, alarm in local.alarms : name => alarm if local.thresholds[name] > 0 }
  alarm_name          = "sabot-${var.job}-${each.key}"
  alarm_description   = "Job ${var.job} ${each.value.text}. See ${local.runbook}#${try(each.value.entry, each.key)}"
  namespace           = "Sabot"
  metric_name         = each.value.metric
  dimensions          = { Job = var.job }
  statistic           = each.value.statistic
  period              = var.period
  evaluation_periods  = 1
  comparison_operator = "GreaterThanOrEqualToThreshold"
  threshold           = local.thresholds[each.key]
  alarm_actions       = var.alarms.actions
  ok_actions          = var.alarms.actions

  # A job that stops reporting raises one alarm instead of all of them.
  treat_missing_data = each.key == "stalled" && var.always_running ? "breaching" : "notBreaching"
}

# The job reports this series only while the sink is slow.
resource "aws_cloudwatch_metric_alarm" "sink" {
  for_each            = { for sink in var.alarms.sinks : sink => sink if var.alarms.slow_sink > 0 }
  alarm_name          = "sabot-${var.job}-slow-sink-${each.key}"
  alarm_description   = "Sink ${each.key} of job ${var.job} does not keep up. See ${local.runbook}#slow-sink"
  namespace           = "Sabot"
  metric_name         = "SinkDelaySeconds"
  dimensions          = { Job = var.job, Sink = each.key }
  statistic           = "Maximum"
  period              = var.period
  evaluation_periods  = 1
  comparison_operator = "GreaterThanOrEqualToThreshold"
  threshold           = var.alarms.slow_sink
  alarm_actions       = var.alarms.actions
  ok_actions          = var.alarms.actions
  treat_missing_data  = "notBreaching"
}

# A job that is down cannot measure its slot, but RDS can. Its metric covers all slots of the server.
resource "aws_cloudwatch_metric_alarm" "rds" {
  count               = var.alarms.retained_log_bytes > 0 ? length(var.alarms.rds_instances) : 0
  alarm_name          = "sabot-${var.job}-retained-log-on-${var.alarms.rds_instances[count.index]}"
  alarm_description   = "A replication slot, perhaps that of job ${var.job}, retains a large log. See ${local.runbook}#retained-log"
  namespace           = "AWS/RDS"
  metric_name         = "OldestReplicationSlotLag"
  dimensions          = { DBInstanceIdentifier = var.alarms.rds_instances[count.index] }
  statistic           = "Maximum"
  period              = 300
  evaluation_periods  = 1
  comparison_operator = "GreaterThanOrEqualToThreshold"
  threshold           = var.alarms.retained_log_bytes
  alarm_actions       = var.alarms.actions
  ok_actions          = var.alarms.actions
}
