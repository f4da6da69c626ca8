output "input" {
  description = "Put flight records here."
  value       = local.input
}

output "output" {
  description = "Results appear here."
  value       = local.output
}

output "cluster" {
  description = "Name of the ECS cluster."
  value       = module.flights.cluster
}

output "state" {
  description = "To see the job's page, run: sabot ui --bucket URL"
  value       = module.flights.state
}

output "page_url" {
  description = "URL of the job's live page within the VPC."
  value       = module.flights.page_url
}

output "page_token_secret" {
  description = "ARN of the secret with the page's token."
  value       = module.flights.page_token_secret
}
