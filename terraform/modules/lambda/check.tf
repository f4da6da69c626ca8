# The function tests its secrets, bucket, sources and sinks as sabot check does, with its own role and network. The check
# changes nothing, and does not wait for the job. If it fails, so does the apply, and the next apply repeats it.

locals {
  # While the job uses its only reserved execution, Lambda would throttle the check. The task function has the same settings.
  checked_function = var.reserve && var.max_workers > 1 ? local.task_name : local.name
}

resource "aws_lambda_invocation" "check" {
  count         = var.check ? 1 : 0
  function_name = local.checked_function
  input         = jsonencode({ sabot = "check" })

  triggers = {
    package     = local.zip ? aws_lambda_function.job.source_code_hash : var.package.image
    settings    = sha256(jsonencode([local.environment, var.architecture, var.memory, var.vpc]))
    permissions = sha256(jsonencode([var.read, var.write, var.follows, local.kms_keys, var.permissions_boundary]))
  }

  depends_on = [aws_lambda_function.job, aws_lambda_function.task, module.role]
}
