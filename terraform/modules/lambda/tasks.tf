# The function that the job's function invokes to work off a backlog. It has the same package, settings and role.

resource "aws_cloudwatch_log_group" "task" {
  count             = var.max_workers > 1 ? 1 : 0
  name              = "/aws/lambda/${local.task_name}"
  retention_in_days = 14
  kms_key_id        = var.kms_key
}

resource "aws_lambda_function" "task" {
  count            = var.max_workers > 1 ? 1 : 0
  function_name    = local.task_name
  role             = module.role.arn
  package_type     = local.zip ? "Zip" : "Image"
  image_uri        = var.package.image
  filename         = var.package.zip
  source_code_hash = local.zip ? filebase64sha256(var.package.zip) : null
  runtime          = local.zip ? "provided.al2023" : null
  handler          = local.zip ? "bootstrap" : null
  architectures    = [var.architecture]
  memory_size      = var.memory
  timeout          = 120 # the job's function waits no longer
  kms_key_arn      = var.kms_key

  ephemeral_storage {
    size = local.disk
  }

  dynamic "vpc_config" {
    for_each = var.vpc[*]
    content {
      subnet_ids                  = vpc_config.value.subnets
      security_group_ids          = vpc_config.value.security_groups
      ipv6_allowed_for_dual_stack = vpc_config.value.ipv6
    }
  }

  environment {
    variables = local.environment
  }

  depends_on = [aws_iam_role_policy.function]
}

# The condition keeps tasks from invoking anything, although they share the role.
resource "aws_iam_role_policy" "tasks" {
  count = var.max_workers > 1 ? 1 : 0
  name  = "tasks"
  role  = module.role.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Sid       = "Tasks"
      Effect    = "Allow"
      Action    = ["lambda:InvokeFunction"]
      Resource  = [aws_lambda_function.task[0].arn]
      Condition = { ArnEquals = { "lambda:SourceFunctionArn" = trimsuffix(aws_lambda_function.task[0].arn, "_task") } }
    }]
  })
}
