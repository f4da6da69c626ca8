# The execution role, for access to the image, the log group and the secrets.

data "aws_partition" "current" {}

locals {
  secrets = merge(var.secrets, { SABOT_TOKEN = aws_secretsmanager_secret.token.arn })

  # The repository, if the image is in ECR.
  ecr = try(regex("^(?P<account>\\d+)\\.dkr\\.ecr\\.(?P<region>[a-z0-9-]+)\\.amazonaws\\.com[a-z.]*/(?P<name>[^:@]+)", var.image), null)

  start_statements = concat(
    [
      {
        Sid      = "Logs"
        Action   = ["logs:CreateLogStream", "logs:PutLogEvents"]
        Resource = ["${aws_cloudwatch_log_group.job.arn}:*"]
      },
      {
        # The ARN of a secret may be followed by a key within it.
        Sid      = "Secrets"
        Action   = ["secretsmanager:GetSecretValue"]
        Resource = [for arn in values(local.secrets) : join(":", slice(split(":", arn), 0, min(7, length(split(":", arn)))))]
      },
    ],
    local.ecr == null ? [] : [
      {
        Sid      = "Image"
        Action   = ["ecr:BatchCheckLayerAvailability", "ecr:BatchGetImage", "ecr:GetDownloadUrlForLayer"]
        Resource = ["arn:${data.aws_partition.current.partition}:ecr:${local.ecr.region}:${local.ecr.account}:repository/${local.ecr.name}"]
      },
      {
        Sid      = "Registry"
        Action   = ["ecr:GetAuthorizationToken"]
        Resource = ["*"] # this action has no resource-level permissions
      },
    ],
  )
}

resource "aws_iam_role" "start" {
  name = "${local.name}-start"
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { Service = "ecs-tasks.amazonaws.com" }
      Action    = ["sts:AssumeRole"]
    }]
  })
}

resource "aws_iam_role_policy" "start" {
  name = "start"
  role = aws_iam_role.start.name
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [for s in local.start_statements : merge({ Effect = "Allow" }, s)]
  })
}

# The token that coordinators, workers and tools share.
resource "aws_secretsmanager_secret" "token" {
  name                    = "sabot/${var.job}/token"
  recovery_window_in_days = 0 # otherwise the name stays taken for a week after terraform destroy
}

data "aws_secretsmanager_random_password" "token" {
  password_length     = 40
  exclude_punctuation = true
}

resource "aws_secretsmanager_secret_version" "token" {
  secret_id     = aws_secretsmanager_secret.token.id
  secret_string = data.aws_secretsmanager_random_password.token.random_password
  lifecycle {
    ignore_changes = [secret_string] # there is a new random password at each plan
  }
}
