output "input" {
  description = "Put flight records here."
  value       = local.input
}

output "output" {
  description = "Results appear here."
  value       = local.output
}

output "function" {
  description = "Name of the function."
  value       = module.flights.function
}

output "state" {
  description = "To see the job's page, run: sabot ui --bucket URL"
  value       = module.flights.state
}
