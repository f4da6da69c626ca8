# The execution role of ECS tasks, for access to the image, the log group and the secrets.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

data "aws_partition" "current" {}

locals {
  # The repository, if the image is in ECR.
  ecr = try(regex("^(?P<account>\\d+)\\.dkr\\.ecr\\.(?P<region>[a-z0-9-]+)\\.amazonaws\\.com[a-z.]*/(?P<name>[^:@]+)", var.image), null)

  secrets = concat(values(var.secrets), compact([var.registry_credentials]))

  start_statements = concat(
    [
      {
        Sid      = "Logs"
        Action   = ["logs:CreateLogStream", "logs:PutLogEvents"]
        Resource = ["${var.log_group}:*"]
      },
      {
        # The ARN of a secret may be followed by a key within it.
        Sid      = "Secrets"
        Action   = ["secretsmanager:GetSecretValue"]
        Resource = distinct(flatten([for arn in local.secrets : regexall("^arn:[a-z-]+:secretsmanager:[^:]*:[^:]*:secret:[^:]+", arn)]))
      },
      {
        Sid      = "Parameters"
        Action   = ["ssm:GetParameter", "ssm:GetParameters"]
        Resource = distinct(flatten([for arn in local.secrets : regexall("^arn:[a-z-]+:ssm:[^:]*:[^:]*:[^:]+", arn)]))
      },
      {
        Sid      = "Keys"
        Action   = ["kms:Decrypt"]
        Resource = var.kms_keys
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
  name                 = "${var.name}-start"
  permissions_boundary = var.permissions_boundary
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
    Statement = [for s in local.start_statements : merge({ Effect = "Allow" }, s) if length(s.Resource) > 0]
  })
}
