output "function" {
  description = "Name of the function. Invoke it to run the job outside the schedule."
  value       = aws_lambda_function.job.function_name
}

output "task_function" {
  description = "Name of the function that works off backlogs; null if max_workers is 1."
  value       = one(aws_lambda_function.task[*].function_name)
}

output "role" {
  description = "Name of the function's role. Attach policies to it for anything else that the job uses."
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

output "sql_access" {
  description = "An entry for jobs of the module ecs-sql, which lets the SQL server wake the function and send it views."
  value       = { job = var.job, aliases = [aws_lambda_alias.wake.arn], security_groups = [] }
}
