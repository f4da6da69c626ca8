locals {
  secrets = merge(
    var.secrets,
    module.files.secrets,
    local.container_secrets,
    { for name, variable in local.tokens : variable => aws_secretsmanager_secret.tokens[name].arn },
  )
}

module "start" {
  source               = "../ecs-start"
  name                 = local.name
  image                = var.image
  registry_credentials = var.registry_credentials
  log_group            = aws_cloudwatch_log_group.job.arn
  secrets              = local.secrets
  kms_keys             = local.kms_keys
  permissions_boundary = var.permissions_boundary
}
