output "role" {
  description = "Name of the job's role. Attach policies to it for anything else that the job uses."
  value       = module.role.name
}

output "sql_role" {
  description = "Name of the SQL server's role, or null without a server."
  value       = one(module.sql_role[*].name)
}
