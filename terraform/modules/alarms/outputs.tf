output "runbook" {
  description = "URL of the runbook, which has a heading for each alarm."
  value       = local.runbook
}

output "metrics" {
  description = "Names of the metrics that have an alarm."
  value       = [for name, alarm in local.alarms : alarm.metric if local.thresholds[name] > 0]
}

output "arns" {
  description = "ARNs of all alarms."
  value = concat(
    values(aws_cloudwatch_metric_alarm.job)[*].arn,
    values(aws_cloudwatch_metric_alarm.sink)[*].arn,
    aws_cloudwatch_metric_alarm.rds[*].arn,
  )
}
