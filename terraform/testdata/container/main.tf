# One container on ECS, with its owner's users and certificate. TestContainerOnECS writes secrets.json.

provider "aws" {}

data "aws_subnet" "default" {
  availability_zone = "eu-central-1a"
}

resource "aws_security_group" "clients" {}

resource "aws_secretsmanager_secret" "shop" {}

resource "aws_secretsmanager_secret_version" "shop" {
  secret_id     = aws_secretsmanager_secret.shop.id
  secret_string = file("secrets.json")
}

resource "aws_secretsmanager_secret" "registry" {}

resource "aws_s3_bucket" "state" {
  bucket = "state"
}

locals {
  secret = aws_secretsmanager_secret.shop.arn
}

module "shop" {
  source               = "../../modules/ecs"
  job                  = "shop"
  image                = "ghcr.io/me/sabot:1"
  registry_credentials = aws_secretsmanager_secret.registry.arn
  bucket               = aws_s3_bucket.state.bucket
  secrets              = { PGURL = "${local.secret}:url::" }
  vpc                  = data.aws_subnet.default.vpc_id
  subnets              = [data.aws_subnet.default.id]
  security_groups      = [aws_security_group.clients.id]
  public_ip            = true
  container = {
    clients = { cidrs = ["10.1.0.0/16"], security_groups = [aws_security_group.clients.id] }
    users   = { password_file = "${local.secret}:passwords::" }
    tls     = { cert = "${local.secret}:tls.crt::", key = "${local.secret}:tls.key::" }
  }
  job_file = <<-EOT
    SET client_views = true;
    CREATE MIRROR db FROM (connector = 'postgres', url = '$${PGURL}', create = true);
  EOT
}
