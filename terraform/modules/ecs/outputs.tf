output "cluster" {
  description = "Name of the ECS cluster."
  value       = aws_ecs_cluster.job.name
}

output "security_group" {
  description = "ID of the security group whose members can reach the coordinators."
  value       = aws_security_group.job.id
}

output "token_secret" {
  description = "ARN of the secret with the token that tools need."
  value       = aws_secretsmanager_secret.tokens["token"].arn
}

output "role" {
  description = "Name of the role of coordinators and workers. Attach policies to it for anything else that the job uses."
  value       = module.role.name
}

output "log_group" {
  description = "Name of the log group."
  value       = aws_cloudwatch_log_group.job.name
}

output "state" {
  description = "URL of the job's state, for the --bucket flag of sabot ui and the other commands."
  value       = local.state
}

output "page_url" {
  description = "URL of the job's page within the VPC, for the clients that the variable page allows."
  value       = "http://${aws_service_discovery_service.page.name}.${local.domain}:8080/"
}

output "page_token_secret" {
  description = "ARN of the secret with the read-only token for the page and metrics."
  value       = aws_secretsmanager_secret.tokens["page-token"].arn
}

output "http_sources" {
  description = "HOST:PORT of each HTTP source within the VPC, for the senders that the variable http_sources allows."
  value       = { for name, source in var.http_sources : name => "${local.coordinator}:${source.port}" }
}

output "sql_access" {
  description = "An entry for jobs of the module ecs-sql, which lets the SQL server reach the leader and send it views."
  value       = { job = var.job, aliases = [], security_groups = [aws_security_group.job.id] }
}
