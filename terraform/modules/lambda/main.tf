# A job as a Lambda function. Each invocation continues the job from its last checkpoint, processes the
# available input, and ends with a checkpoint.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

locals {
  name = "sabot-${var.job}"
  zip  = var.package.zip != null
}

module "role" {
  source  = "../role"
  name    = local.name
  service = "lambda.amazonaws.com"
  bucket  = var.bucket
  prefix  = var.prefix
  read    = var.read
  write   = var.write
}

resource "aws_cloudwatch_log_group" "job" {
  name              = "/aws/lambda/${local.name}"
  retention_in_days = 14
}

resource "aws_iam_role_policy" "logs" {
  name = "logs"
  role = module.role.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow"
      Action   = ["logs:CreateLogStream", "logs:PutLogEvents"]
      Resource = ["${aws_cloudwatch_log_group.job.arn}:*"]
    }]
  })
}

resource "aws_lambda_function" "job" {
  function_name = local.name
  role          = module.role.arn
  package_type  = local.zip ? "Zip" : "Image"
  image_uri     = var.package.image
  filename      = var.package.zip
  # With the hash, a changed file is deployed even if its name stays the same.
  source_code_hash = local.zip ? filebase64sha256(var.package.zip) : null
  runtime          = local.zip ? "provided.al2023" : null
  handler          = local.zip ? "bootstrap" : null
  architectures    = [var.architecture]
  memory_size      = var.memory
  timeout          = var.timeout

  # Two invocations at a time would not change results, but would keep fencing each other.
  reserved_concurrent_executions = var.reserve ? 1 : -1

  ephemeral_storage {
    size = var.disk
  }

  environment {
    variables = merge(
      { SABOT_CACHE_DIR = "/tmp/sabot" },
      { for flag, value in var.parameters : "SABOT_${upper(replace(flag, "-", "_"))}" => value },
      {
        SABOT_AS     = var.job # the alarms look for metrics of this name
        SABOT_BUCKET = "s3://${var.bucket}/${var.prefix}"
      },
    )
  }

  depends_on = [aws_iam_role_policy.logs]
}

# Drop an invocation that has to wait for the previous one: the schedule makes new ones.
resource "aws_lambda_function_event_invoke_config" "job" {
  function_name                = aws_lambda_function.job.function_name
  maximum_event_age_in_seconds = 60
  maximum_retry_attempts       = 0
}
