output "runbook" {
  description = "URL of the runbook, which has a heading for each alarm."
  value       = local.runbook
}

output "metrics" {
  description = "Names of the metrics that have an alarm."
  value       = [for name, alarm in local.alarms : alarm.metric if local.thresholds[name] > 0]
}
