# Routes to HTTP sources. Only one worker listens, and ECS would replace the others for failing a load balancer's check.
# So senders connect to any coordinator, which relays the connection to that worker. One container listens itself.

locals {
  source_targets = flatten([for source in var.http_sources : [for arn in source.target_groups : { arn = arn, port = source.port }]])

  # The keys must be known before the security groups exist.
  source_rules = merge([for name, source in var.http_sources : merge(
    { "${name} relay" = { port = source.port, cidr = null, group = aws_security_group.job.id } },
    { for i, cidr in source.cidrs : "${name} range ${i}" => { port = source.port, cidr = cidr, group = null } },
    { for i, group in source.security_groups : "${name} group ${i}" => { port = source.port, cidr = null, group = group } },
  )]...)
}

resource "aws_vpc_security_group_ingress_rule" "source" {
  for_each                     = local.source_rules
  security_group_id            = aws_security_group.job.id
  description                  = "HTTP source"
  cidr_ipv4                    = each.value.cidr
  referenced_security_group_id = each.value.group
  ip_protocol                  = "tcp"
  from_port                    = each.value.port
  to_port                      = each.value.port
}
