# The form with one container, which runs the job, the SQL server and the page.

locals {
  container_role = {
    cpu    = try(var.container.cpu, null)
    memory = try(var.container.memory, null)
    disk   = try(var.container.disk, null)
    # The previous task may still be taking its last checkpoint, so this one waits for the lease.
    command = ["run", "--wait", "--sql=0.0.0.0:5432"]
  }

  # ECS passes secrets only as variables, so the flags for files name these.
  container_secrets = local.is_cluster ? {} : merge(
    var.container.users == null ? {} : { SQL_PASSWORDS = var.container.users.password_file },
    var.container.tls == null ? {} : { SQL_TLS_CERT = var.container.tls.cert, SQL_TLS_KEY = var.container.tls.key },
  )
  generates_password = local.is_cluster ? false : var.container.users == null

  container_environment = local.is_cluster ? {} : merge(
    {
      SABOT_CHECKPOINT    = "10s"                                       # at the default of 1s, requests to S3 would cost more than the task
      SABOT_MEMORY        = "${floor(var.container.memory * 2 / 3)}MiB" # leaves room for the peaks of queries
      SABOT_PASSWORD_FILE = "env:SQL_PASSWORDS"
      SABOT_TLS_CERT      = "self-signed"
    },
    var.container.tls == null ? {} : { SABOT_TLS_CERT = "env:SQL_TLS_CERT", SABOT_TLS_KEY = "env:SQL_TLS_KEY" },
  )

  leader_targets = concat(local.source_targets, local.is_cluster ? [] : concat(
    [for arn in var.container.clients.target_groups : { arn = arn, port = 5432 }],
    [for arn in var.page.target_groups : { arn = arn, port = 8080 }],
  ))
}

resource "aws_vpc_security_group_ingress_rule" "sql_cidrs" {
  count             = local.is_cluster ? 0 : length(var.container.clients.cidrs)
  security_group_id = aws_security_group.job.id
  description       = "Postgres clients"
  cidr_ipv4         = var.container.clients.cidrs[count.index]
  ip_protocol       = "tcp"
  from_port         = 5432
  to_port           = 5432
}

resource "aws_vpc_security_group_ingress_rule" "sql_security_groups" {
  count                        = local.is_cluster ? 0 : length(var.container.clients.security_groups)
  security_group_id            = aws_security_group.job.id
  description                  = "Postgres clients"
  referenced_security_group_id = var.container.clients.security_groups[count.index]
  ip_protocol                  = "tcp"
  from_port                    = 5432
  to_port                      = 5432
}
