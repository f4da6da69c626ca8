# Alarms on the metrics that a job writes to its log. The modules lambda and ecs use this module.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

locals {
  runbook = "https://github.com/sabot-stream/sabot/blob/main/docs/runbook.md"

  alarms = {
    lag             = { metric = "LagSeconds", statistic = "Maximum", text = "is behind its input" }
    stalled         = { metric = "StalledSeconds", statistic = "Maximum", text = "is not committing its work" }
    failed          = { metric = "Failed", statistic = "Maximum", text = "has failed" }
    dead-letters    = { metric = "DeadLetters", statistic = "Sum", text = "has rejected records" }
    late-rows       = { metric = "LateRows", statistic = "Sum", text = "has dropped late rows" }
    files-set-aside = { metric = "FilesSetAside", statistic = "Maximum", text = "cannot read some input files" }
  }
  thresholds = { for name, _ in local.alarms : name => var.alarms[replace(name, "-", "_")] }
}

resource "aws_cloudwatch_metric_alarm" "job" {
  for_each            = { for name, alarm in local.alarms : name => alarm if local.thresholds[name] > 0 }
  alarm_name          = "sabot-${var.job}-${each.key}"
  alarm_description   = "Job ${var.job} ${each.value.text}. See ${local.runbook}#${each.key}"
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

  # A job that stops reporting raises one alarm instead of six.
  treat_missing_data = each.key == "stalled" && var.always_running ? "breaching" : "notBreaching"
}
