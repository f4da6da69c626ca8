# The SQL server on ECS. TestSQLServerOnECS writes secrets.json.

provider "aws" {}

data "aws_subnet" "default" {
  availability_zone = "eu-central-1a"
}

resource "aws_security_group" "clients" {}

resource "aws_lb_target_group" "sql" {
  target_type = "ip"
  protocol    = "TCP"
  port        = 5432
  vpc_id      = data.aws_subnet.default.vpc_id
}

resource "aws_secretsmanager_secret" "sql" {}

resource "aws_secretsmanager_secret_version" "sql" {
  secret_id     = aws_secretsmanager_secret.sql.id
  secret_string = file("secrets.json")
}

resource "aws_s3_bucket" "state" {
  bucket = "state"
}

locals {
  secret = aws_secretsmanager_secret.sql.arn
}

module "sql" {
  source        = "../../modules/ecs-sql"
  image         = "123456789012.dkr.ecr.eu-central-1.amazonaws.com/sabot:1"
  bucket        = aws_s3_bucket.state.bucket
  password_file = "${local.secret}:passwords::"
  tls           = { cert = "${local.secret}:tls.crt::", key = "${local.secret}:tls.key::" }
  jobs          = [{ job = "shop", aliases = [], security_groups = [aws_security_group.clients.id] }]
  script        = "CREATE VIEW declared AS SELECT 6 AS m"
  parameters    = { max-connections = 7 }
  vpc           = data.aws_subnet.default.vpc_id
  subnets       = [data.aws_subnet.default.id]
  clients       = { security_groups = [aws_security_group.clients.id], target_groups = [aws_lb_target_group.sql.arn] }
  metrics       = { cidrs = [data.aws_subnet.default.cidr_block] }
}
