locals {
  security_groups = concat([aws_security_group.job.id], var.security_groups)
}

resource "aws_service_discovery_private_dns_namespace" "job" {
  name = local.domain
  vpc  = var.vpc
}

resource "aws_service_discovery_service" "leader" {
  name          = local.leader
  force_destroy = true # stopped tasks stay registered for a while, which would fail terraform destroy
  dns_config {
    namespace_id   = aws_service_discovery_private_dns_namespace.job.id
    routing_policy = "MULTIVALUE"
    dns_records {
      type = "A"
      ttl  = 5
    }
  }
}

# In a cluster, workers serve the page. Each is connected to the leader, whereas a coordinator may be a standby.
resource "aws_service_discovery_service" "page" {
  count         = local.is_cluster ? 1 : 0
  name          = "page"
  force_destroy = true # stopped tasks stay registered for a while, which would fail terraform destroy
  dns_config {
    namespace_id   = aws_service_discovery_private_dns_namespace.job.id
    routing_policy = "MULTIVALUE"
    dns_records {
      type = "A"
      ttl  = 5
    }
  }
}

resource "aws_security_group" "job" {
  name        = local.name
  description = "Coordinators and workers of the Sabot job ${var.job}"
  vpc_id      = var.vpc
}

resource "aws_vpc_security_group_ingress_rule" "job" {
  security_group_id            = aws_security_group.job.id
  description                  = "Coordinator API and metrics endpoints"
  referenced_security_group_id = aws_security_group.job.id
  ip_protocol                  = "tcp"
  from_port                    = 7070
  to_port                      = 8080
}

resource "aws_vpc_security_group_ingress_rule" "page_cidrs" {
  count             = length(var.page.cidrs)
  security_group_id = aws_security_group.job.id
  description       = "Web page and metrics"
  cidr_ipv4         = var.page.cidrs[count.index]
  ip_protocol       = "tcp"
  from_port         = 8080
  to_port           = 8080
}

resource "aws_vpc_security_group_ingress_rule" "page_security_groups" {
  count                        = length(var.page.security_groups)
  security_group_id            = aws_security_group.job.id
  description                  = "Web page and metrics"
  referenced_security_group_id = var.page.security_groups[count.index]
  ip_protocol                  = "tcp"
  from_port                    = 8080
  to_port                      = 8080
}

resource "aws_vpc_security_group_egress_rule" "job" {
  security_group_id = aws_security_group.job.id
  description       = "Bucket, sources and sinks"
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}
