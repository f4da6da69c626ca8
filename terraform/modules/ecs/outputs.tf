output "cluster" {
  description = "Name of the ECS cluster."
  value       = aws_ecs_cluster.job.name
}

output "security_group" {
  description = "ID of the tasks' security group. Its members can reach the coordinators."
  value       = aws_security_group.job.id
}

output "token_secret" {
  description = "ARN of the secret with the token that tools need."
  value       = aws_secretsmanager_secret.tokens["token"].arn
}

output "role" {
  description = "Name of the role of the workers, or of the container. Attach policies to it for anything else that the job uses."
  value       = module.role.name
}

output "coordinator_role" {
  description = "Name of the coordinators' role, which needs the same policies for sources and sinks. Null for one container."
  value       = one(module.coordinator_role[*].name)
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
  value       = local.is_cluster ? "http://${aws_service_discovery_service.page[0].name}.${local.domain}:8080/" : "https://${local.host}:8080/"
}

output "page_token_secret" {
  description = "ARN of the secret with the read-only token for the page and metrics."
  value       = aws_secretsmanager_secret.tokens["page-token"].arn
}

output "http_sources" {
  description = "HOST:PORT of each HTTP source within the VPC, for the senders that the variable http_sources allows."
  value       = { for name, source in var.http_sources : name => "${local.host}:${source.port}" }
}

output "sql_access" {
  description = "An entry for jobs of the module ecs-sql, which lets the SQL server reach the leader and send it views."
  value       = { job = var.job, aliases = [], security_groups = [aws_security_group.job.id] }
}

output "host" {
  description = "DNS name of the container, or of the coordinators, within the VPC."
  value       = local.host
}

output "public_address_command" {
  description = "A command that prints the container's public address, which changes with each task. Null without one."
  value = local.is_cluster || !var.public_ip ? null : join(" ", [
    "aws ec2 describe-network-interfaces --region ${data.aws_region.current.region}",
    "--filters Name=group-id,Values=${aws_security_group.job.id}",
    "--query 'NetworkInterfaces[].Association.PublicIp | [0]' --output text",
  ])
}

output "password_secret" {
  description = "ARN of the secret with the container's generated password, which works with any user name. Null without one."
  value       = local.generates_password ? aws_secretsmanager_secret.tokens["password"].arn : null
}
