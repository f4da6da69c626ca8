locals {
  listeners = [
    { port = 5432, description = "Postgres clients", from = var.clients },
    { port = 8080, description = "Health checks and metrics", from = var.metrics },
  ]
  ingress = merge(flatten([for l in local.listeners : [
    { for i, cidr in l.from.cidrs : "${l.port}-cidr-${i}" => { to = l, cidr = cidr, group = null } },
    { for i, id in l.from.security_groups : "${l.port}-group-${i}" => { to = l, cidr = null, group = id } },
  ]])...)
  job_groups = flatten(var.jobs[*].security_groups)
}

resource "aws_service_discovery_private_dns_namespace" "server" {
  name = "${local.name}.internal"
  vpc  = var.vpc
}

resource "aws_service_discovery_service" "server" {
  name          = "server"
  force_destroy = true # stopped tasks stay registered for a while, which would fail terraform destroy
  dns_config {
    namespace_id   = aws_service_discovery_private_dns_namespace.server.id
    routing_policy = "MULTIVALUE"
    dns_records {
      type = "A"
      ttl  = 5
    }
  }
}

resource "aws_security_group" "server" {
  name        = local.name
  description = "SQL server of Sabot"
  vpc_id      = var.vpc
}

resource "aws_vpc_security_group_ingress_rule" "server" {
  for_each                     = local.ingress
  security_group_id            = aws_security_group.server.id
  description                  = each.value.to.description
  cidr_ipv4                    = each.value.cidr
  referenced_security_group_id = each.value.group
  ip_protocol                  = "tcp"
  from_port                    = each.value.to.port
  to_port                      = each.value.to.port
}

resource "aws_vpc_security_group_ingress_rule" "job" {
  count                        = length(local.job_groups)
  security_group_id            = local.job_groups[count.index]
  description                  = "Fresh reads of ${local.name}"
  referenced_security_group_id = aws_security_group.server.id
  ip_protocol                  = "tcp"
  from_port                    = 8080
  to_port                      = 8080
}

resource "aws_vpc_security_group_egress_rule" "server" {
  security_group_id = aws_security_group.server.id
  description       = "Bucket, image, secrets, jobs and the tables of the script"
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}
