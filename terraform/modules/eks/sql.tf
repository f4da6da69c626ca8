# The SQL server has a role of its own, if the values turn it on.

locals {
  sql_servers = try(var.values.sql.enabled, false) ? 1 : 0
}

module "sql_role" {
  count                = local.sql_servers
  source               = "../role"
  name                 = "sabot-${var.job}_sql"
  service              = "pods.eks.amazonaws.com"
  bucket               = var.bucket
  prefix               = var.prefix
  job                  = null # it cannot change any state
  served_jobs          = [var.job]
  kms_keys             = compact(concat([var.kms_key], var.extra_kms_keys))
  permissions_boundary = var.permissions_boundary
}

resource "aws_eks_pod_identity_association" "sql" {
  count           = local.sql_servers
  cluster_name    = var.cluster
  namespace       = var.namespace
  service_account = "${var.job}-sql"
  role_arn        = module.sql_role[0].arn
}
