output "host" {
  description = "DNS name of the servers within the VPC."
  value       = "${aws_service_discovery_service.server.name}.${aws_service_discovery_private_dns_namespace.server.name}"
}

output "cluster" {
  description = "Name of the ECS cluster."
  value       = aws_ecs_cluster.server.name
}

output "security_group" {
  description = "ID of the servers' security group."
  value       = aws_security_group.server.id
}

output "role" {
  description = "Name of the servers' role. Attach policies to it for anything else that the script reads."
  value       = module.role.name
}

output "log_group" {
  description = "Name of the log group."
  value       = aws_cloudwatch_log_group.server.name
}
