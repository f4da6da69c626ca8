output "role" {
  description = "Name of the job's role. Attach policies to it for anything else that the job uses."
  value       = module.role.name
}
