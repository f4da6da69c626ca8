# Two SQL jobs that share a state bucket, with the options that the examples leave out.
# One job's name is a prefix of the other's.

provider "aws" {}

data "aws_subnet" "default" {
  availability_zone = "eu-central-1a"
}

resource "aws_security_group" "clients" {}

resource "aws_kms_key" "jobs" {}

resource "aws_iam_policy" "boundary" {
  policy = jsonencode({ Version = "2012-10-17", Statement = [{ Effect = "Allow", NotAction = "iam:*", Resource = "*" }] })
}

resource "aws_secretsmanager_secret" "database" {}

resource "aws_secretsmanager_secret_version" "database" {
  secret_id     = aws_secretsmanager_secret.database.id
  secret_string = jsonencode({ password = "open" })
}

resource "aws_ssm_parameter" "word" {
  name  = "/jobs/word"
  type  = "SecureString"
  value = "sesame"
}

resource "aws_lb_target_group" "page" {
  target_type = "ip"
  protocol    = "HTTP"
  port        = 8080
  vpc_id      = data.aws_subnet.default.vpc_id
}

resource "aws_lb_target_group" "hooks" {
  target_type = "ip"
  protocol    = "HTTP"
  port        = 8081
  vpc_id      = data.aws_subnet.default.vpc_id
}

resource "aws_ssm_parameter" "token" {
  name  = "/jobs/token"
  type  = "SecureString"
  value = "the token of the hooks"
}

locals {
  url     = "s3://${module.bucket.name}"
  image   = "123456789012.dkr.ecr.eu-central-1.amazonaws.com/team/sabot:1"
  secrets = { PASSWORD = "${aws_secretsmanager_secret.database.arn}:password::", PARAMETER = aws_ssm_parameter.word.arn }
}

module "bucket" {
  source        = "../../modules/bucket"
  kms_key       = aws_kms_key.jobs.arn
  notifications = true
}

resource "aws_s3_bucket" "ecs" {
  bucket = "ecs-data"
}

# The first input contains the job's own output folder.
module "lambda" {
  source               = "../../modules/lambda"
  job                  = "copy"
  package              = { image = local.image }
  bucket               = module.bucket.name
  job_file             = file("job.sql")
  secrets              = local.secrets
  files                = { "tls/ca.pem" = "ca.pem" } # the test writes it
  secret_files         = { token = aws_ssm_parameter.token.arn }
  kms_key              = aws_kms_key.jobs.arn
  permissions_boundary = aws_iam_policy.boundary.arn
  read                 = ["${local.url}/lambda/*.jsonl", "s3://other"]
  write                = ["${local.url}/lambda/out"]
  job_file_parameters  = { input = "${local.url}/lambda/*.jsonl", output = "${local.url}/lambda/out", note = "a;b=c" }
  notifications        = true
  vpc                  = { subnets = [data.aws_subnet.default.id], security_groups = [aws_security_group.clients.id] }
}

module "ecs" {
  source               = "../../modules/ecs"
  job                  = "copy-eu"
  image                = local.image
  bucket               = module.bucket.name
  job_file             = join("", [file("job.sql"), file("hooks.sql")])
  secrets              = local.secrets
  files                = { "tls/ca.pem" = "ca.pem" } # the test writes it
  secret_files         = { token = aws_ssm_parameter.token.arn }
  kms_key              = aws_kms_key.jobs.arn
  permissions_boundary = aws_iam_policy.boundary.arn
  read                 = ["s3://${aws_s3_bucket.ecs.bucket}/*.jsonl"]
  write                = ["s3://${aws_s3_bucket.ecs.bucket}/out", "s3://${aws_s3_bucket.ecs.bucket}/out-posted"]
  job_file_parameters  = { input = "s3://${aws_s3_bucket.ecs.bucket}/*.jsonl", output = "s3://${aws_s3_bucket.ecs.bucket}/out", note = "a;b=c" }
  vpc                  = data.aws_subnet.default.vpc_id
  subnets              = [data.aws_subnet.default.id]
  workers              = { disk = 100 }
  page                 = { security_groups = [aws_security_group.clients.id], target_groups = [aws_lb_target_group.page.arn] }
  http_sources = {
    hooks = { port = 8081, cidrs = ["10.1.0.0/16"], security_groups = [aws_security_group.clients.id], target_groups = [aws_lb_target_group.hooks.arn] }
  }
}
