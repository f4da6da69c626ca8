# The SQL server on ECS with Fargate. Postgres clients read the views of all jobs in a bucket through it.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

data "aws_region" "current" {}

locals {
  name     = "sabot-${var.name}"
  kms_keys = compact(concat([var.kms_key], var.extra_kms_keys))

  # ECS passes secrets only as variables, so the flags for files name these.
  secrets = merge(var.secrets, { SQL_PASSWORDS = var.password_file, SQL_TLS_CERT = var.tls.cert, SQL_TLS_KEY = var.tls.key })
  environment = merge(
    {
      AWS_REGION       = data.aws_region.current.region
      SABOT_CACHE_DIR  = "/tmp/sabot"
      SABOT_CACHE_SIZE = "${floor(var.servers.disk * 0.9) - 8}GiB" # the rest is for the image and temporary files
    },
    { for flag, value in var.parameters : "SABOT_${upper(replace(flag, "-", "_"))}" => value },
    var.script == null ? {} : { SQL_SCRIPT = var.script },
    {
      SABOT_BUCKET        = "s3://${join("/", compact([var.bucket, trim(var.prefix, "/")]))}"
      SABOT_HTTP          = "0.0.0.0:8080"
      SABOT_PASSWORD_FILE = "env:SQL_PASSWORDS"
      SABOT_TLS_CERT      = "env:SQL_TLS_CERT"
      SABOT_TLS_KEY       = "env:SQL_TLS_KEY"
      TMPDIR              = "/tmp" # for cursors
    },
  )
}

module "role" {
  source               = "../role"
  name                 = local.name
  service              = "ecs-tasks.amazonaws.com"
  bucket               = var.bucket
  prefix               = var.prefix
  job                  = null # it cannot change any state
  served_jobs          = var.jobs[*].job
  wake_aliases         = flatten(var.jobs[*].aliases)
  kms_keys             = local.kms_keys
  permissions_boundary = var.permissions_boundary
}

module "start" {
  source               = "../ecs-start"
  name                 = local.name
  image                = var.image
  registry_credentials = var.registry_credentials
  log_group            = aws_cloudwatch_log_group.server.arn
  secrets              = local.secrets
  kms_keys             = local.kms_keys
  permissions_boundary = var.permissions_boundary
}

resource "aws_cloudwatch_log_group" "server" {
  name              = "/sabot/${var.name}"
  retention_in_days = 14
  kms_key_id        = var.kms_key
}

resource "aws_ecs_cluster" "server" {
  name = local.name
}

resource "aws_ecs_task_definition" "server" {
  family                   = "${local.name}-server"
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = var.servers.cpu
  memory                   = var.servers.memory
  execution_role_arn       = module.start.arn
  task_role_arn            = module.role.arn
  skip_destroy             = true # a rollback needs the previous revision
  runtime_platform {
    cpu_architecture        = upper(var.architecture)
    operating_system_family = "LINUX"
  }
  dynamic "ephemeral_storage" {
    for_each = var.servers.disk > 20 ? [var.servers.disk] : [] # ECS refuses the default size
    content {
      size_in_gib = ephemeral_storage.value
    }
  }
  container_definitions = jsonencode([{
    name      = "server"
    image     = var.image
    essential = true
    # The server derives its limits from its own cgroup, where the task's limit may not show.
    memory       = var.servers.memory
    command      = concat(["sql", "--listen=0.0.0.0:5432"], var.script == null ? [] : ["--file=env:SQL_SCRIPT"])
    environment  = [for name, value in local.environment : { name = name, value = value }]
    secrets      = [for name, arn in local.secrets : { name = name, valueFrom = arn }]
    portMappings = [{ containerPort = 5432, protocol = "tcp" }, { containerPort = 8080, protocol = "tcp" }]
    healthCheck = {
      command     = ["CMD", var.program, "healthcheck"] # the image has no shell
      interval    = 15
      timeout     = 10
      retries     = 4
      startPeriod = 300
    }
    dockerLabels          = { "sabot.secrets" = tostring(var.secrets_version) }
    repositoryCredentials = var.registry_credentials == null ? null : { credentialsParameter = var.registry_credentials }
    logConfiguration = {
      logDriver = "awslogs"
      options = {
        awslogs-group         = aws_cloudwatch_log_group.server.name
        awslogs-region        = data.aws_region.current.region
        awslogs-stream-prefix = "sabot"
      }
    }
  }])
}

resource "aws_ecs_service" "server" {
  name            = "server"
  cluster         = aws_ecs_cluster.server.arn
  task_definition = aws_ecs_task_definition.server.arn
  desired_count   = var.servers.count
  launch_type     = "FARGATE"
  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }
  network_configuration {
    subnets          = var.subnets
    security_groups  = [aws_security_group.server.id]
    assign_public_ip = var.public_ip
  }
  service_registries {
    registry_arn = aws_service_discovery_service.server.arn
  }
  dynamic "load_balancer" {
    for_each = var.clients.target_groups
    content {
      target_group_arn = load_balancer.value
      container_name   = "server"
      container_port   = 5432
    }
  }
  health_check_grace_period_seconds = 300
}
