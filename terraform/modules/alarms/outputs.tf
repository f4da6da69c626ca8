output "runbook" {
  description = "URL of the runbook, which has a heading for each alarm."
  value       = local.runbook
}
