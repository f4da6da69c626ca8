resource "aws_service_discovery_private_dns_namespace" "job" {
  name = local.domain
  vpc  = var.vpc
}

resource "aws_service_discovery_service" "coordinator" {
  name = "coordinator"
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

resource "aws_vpc_security_group_egress_rule" "job" {
  security_group_id = aws_security_group.job.id
  description       = "Bucket, sources and sinks"
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}
