# A job on ECS with Fargate: coordinators, and as many workers as its load needs.

terraform {
  required_version = ">= 1.11" # for write-only arguments
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

data "aws_region" "current" {}

locals {
  name     = "sabot-${var.job}"
  state    = "s3://${join("/", compact([var.bucket, trim(var.prefix, "/")]))}"
  kms_keys = compact(concat([var.kms_key], var.extra_kms_keys))

  # Workers find the coordinators by this name.
  domain      = "${local.name}.internal"
  coordinator = "${aws_service_discovery_service.coordinator.name}.${aws_service_discovery_private_dns_namespace.job.name}"

  roles = {
    coordinator = {
      cpu    = 256
      memory = 512
      command = concat(
        ["coordinator", "--listen=0.0.0.0:7070", "--min-workers=${var.workers.min}", "--max-workers=${var.workers.max}"],
        [for name, source in var.http_sources : "--relay=${name}=0.0.0.0:${source.port}"],
      )
    }
    worker = {
      cpu    = var.workers.cpu
      memory = var.workers.memory
      # A new worker waits, not yet healthy, until a coordinator has accepted its version of the job. Both services
      # therefore roll forward or back together.
      command = ["worker", "--coordinator=${local.coordinator}:7070", "--upgrade-timeout=5m"]
    }
  }
}

module "role" {
  source               = "../role"
  name                 = local.name
  service              = "ecs-tasks.amazonaws.com"
  bucket               = var.bucket
  prefix               = var.prefix
  job                  = var.job
  read                 = var.read
  follows              = var.follows
  write                = var.write
  kms_keys             = local.kms_keys
  permissions_boundary = var.permissions_boundary
}

module "files" {
  source       = "../files"
  job          = var.job
  bucket       = var.bucket
  role         = module.role.name
  files        = var.files
  secret_files = var.secret_files
}

resource "aws_cloudwatch_log_group" "job" {
  name              = "/sabot/${var.job}"
  retention_in_days = 14
  kms_key_id        = var.kms_key
}

resource "aws_ecs_cluster" "job" {
  name = local.name
}

resource "aws_ecs_cluster_capacity_providers" "job" {
  cluster_name       = aws_ecs_cluster.job.name
  capacity_providers = ["FARGATE", "FARGATE_SPOT"]
}

resource "aws_ecs_task_definition" "role" {
  for_each                 = local.roles
  family                   = "${local.name}-${each.key}"
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = each.value.cpu
  memory                   = each.value.memory
  execution_role_arn       = module.start.arn
  task_role_arn            = module.role.arn
  skip_destroy             = true # a rollback needs the previous revision
  runtime_platform {
    cpu_architecture        = upper(var.architecture)
    operating_system_family = "LINUX"
  }
  container_definitions = jsonencode([{
    name      = each.key
    image     = var.image
    essential = true
    command   = each.value.command
    environment = [
      for name, value in merge(
        {
          AWS_REGION       = data.aws_region.current.region
          SABOT_CACHE_DIR  = "/tmp/sabot"
          SABOT_LOG_FORMAT = "json"
          SABOT_MEMORY     = "${each.value.memory}MiB"
        },
        length(var.job_file_parameters) == 0 ? {} : {
          SABOT_PARAM = join(";", [for name, value in var.job_file_parameters : "${name}=${replace(value, ";", "\\;")}"])
        },
        # The text is part of the task definition, so that a rollback also restores the job file.
        var.job_file == null ? {} : { SABOT_JOB_FILE = "env:JOB_SQL", JOB_SQL = var.job_file },
        module.files.environment,
        var.environment,
        { for flag, value in var.parameters : "SABOT_${upper(replace(flag, "-", "_"))}" => value },
        {
          SABOT_AS                = var.job # the alarms and the scaling policy look for metrics of this name
          SABOT_CLOUDWATCH        = "true"
          SABOT_BUCKET            = local.state
          SABOT_HTTP              = "0.0.0.0:8080"
          SABOT_TOKEN_WITHOUT_TLS = "true" # only members of the security group can connect
        },
      ) : { name = name, value = value }
    ]
    secrets      = [for name, arn in local.secrets : { name = name, valueFrom = arn }]
    portMappings = [for port in concat([7070, 8080], values(var.http_sources)[*].port) : { containerPort = port, protocol = "tcp" }]
    stopTimeout  = 120 # the longest that Fargate allows; the last checkpoint may need it
    healthCheck = {
      command     = ["CMD", var.program, "healthcheck"] # the image has no shell
      interval    = 15
      timeout     = 10
      retries     = 4
      startPeriod = 300
    }
    # Tasks read secrets only at startup, so new tokens must cause a deployment.
    dockerLabels = { for name, token in aws_secretsmanager_secret_version.tokens : "sabot.${name}" => token.version_id }
    logConfiguration = {
      logDriver = "awslogs"
      options = {
        awslogs-group         = aws_cloudwatch_log_group.job.name
        awslogs-region        = data.aws_region.current.region
        awslogs-stream-prefix = "sabot"
      }
    }
  }])
}

resource "aws_ecs_service" "coordinator" {
  name            = "coordinator"
  cluster         = aws_ecs_cluster.job.arn
  task_definition = aws_ecs_task_definition.role["coordinator"].arn
  desired_count   = var.coordinators
  launch_type     = "FARGATE"

  # Stop the old coordinators first. Beside them, the new ones would be healthy standbys, and the deployment would
  # succeed before any had tried to resume the job.
  deployment_minimum_healthy_percent = 0
  deployment_maximum_percent         = 100
  availability_zone_rebalancing      = "DISABLED" # it needs room for additional tasks
  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }
  network_configuration {
    subnets          = var.subnets
    security_groups  = [aws_security_group.job.id]
    assign_public_ip = var.public_ip
  }
  service_registries {
    registry_arn = aws_service_discovery_service.coordinator.arn
  }
  dynamic "load_balancer" {
    for_each = local.source_targets
    content {
      target_group_arn = load_balancer.value.arn
      container_name   = "coordinator"
      container_port   = load_balancer.value.port
    }
  }
  health_check_grace_period_seconds = length(local.source_targets) == 0 ? null : 300
}

resource "aws_ecs_service" "worker" {
  name            = "worker"
  cluster         = aws_ecs_cluster.job.arn
  task_definition = aws_ecs_task_definition.role["worker"].arn
  desired_count   = var.workers.min

  force_new_deployment = true # required to switch to or from Spot
  capacity_provider_strategy {
    capacity_provider = var.spot ? "FARGATE_SPOT" : "FARGATE"
    weight            = 1
  }
  network_configuration {
    subnets          = var.subnets
    security_groups  = [aws_security_group.job.id]
    assign_public_ip = var.public_ip
  }
  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }
  service_registries {
    registry_arn = aws_service_discovery_service.page.arn
  }
  dynamic "load_balancer" {
    for_each = var.page.target_groups
    content {
      target_group_arn = load_balancer.value
      container_name   = "worker"
      container_port   = 8080
    }
  }
  health_check_grace_period_seconds = 300
  lifecycle {
    ignore_changes = [desired_count] # the scaling policy sets it
  }
  depends_on = [aws_ecs_cluster_capacity_providers.job]
}
