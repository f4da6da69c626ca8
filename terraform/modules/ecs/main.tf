# A job on ECS with Fargate: either one container that also serves SQL, or coordinators and as many workers as the
# load needs.

terraform {
  required_version = ">= 1.11" # for write-only arguments
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.46" } # early versions of 6 do not wait for the health check
  }
}

data "aws_region" "current" {}

locals {
  name     = "sabot-${var.job}"
  state    = "s3://${join("/", compact([var.bucket, trim(var.prefix, "/")]))}"
  kms_keys = compact(concat([var.kms_key], var.extra_kms_keys))

  free_disk = 20 # GiB

  # The service leader holds the job's lease. Workers and clients find it at host.
  is_cluster = var.container == null
  leader     = local.is_cluster ? "coordinator" : "job"
  domain     = "${local.name}.internal"
  host       = "${aws_service_discovery_service.leader.name}.${aws_service_discovery_private_dns_namespace.job.name}"

  roles = local.is_cluster ? tomap(local.cluster_roles) : tomap({ job = local.container_role })
  cluster_roles = {
    coordinator = {
      cpu    = 256
      memory = 512
      disk   = local.free_disk
      command = concat(
        ["coordinator", "--listen=0.0.0.0:7070", "--min-workers=${var.workers.min}", "--max-workers=${var.workers.max}"],
        ["--ecs-service=${local.worker_service}"],
        [for name, source in var.http_sources : "--relay=${name}=0.0.0.0:${source.port}"],
      )
    }
    worker = {
      cpu    = var.workers.cpu
      memory = var.workers.memory
      disk   = var.workers.disk
      # A new worker waits, not yet healthy, until a coordinator has accepted its version of the job. Both services
      # therefore roll forward or back together.
      command = ["worker", "--coordinator=${local.host}:7070", "--upgrade-timeout=5m"]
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
  served_jobs          = local.is_cluster ? [] : [var.job]
  kms_keys             = local.kms_keys
  permissions_boundary = var.permissions_boundary
}

module "files" {
  source       = "../files"
  job          = var.job
  bucket       = var.bucket
  role         = module.role.name
  extra_roles  = module.coordinator_role[*].name
  files        = var.files
  secret_files = var.secret_files
}

module "removal" {
  source = "../removal"
  bucket = var.bucket
  prefix = var.prefix
  job    = var.job
  protects = [
    aws_ecs_service.leader.id,
    aws_vpc_security_group_ingress_rule.job.id,
    aws_vpc_security_group_ingress_rule.sql_cidrs[*].id,
    aws_vpc_security_group_ingress_rule.sql_security_groups[*].id,
    aws_vpc_security_group_ingress_rule.page_cidrs[*].id,
    aws_vpc_security_group_ingress_rule.page_security_groups[*].id,
    values(aws_vpc_security_group_ingress_rule.source)[*].id,
    module.alarms,
  ]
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
  task_role_arn            = each.key == "coordinator" ? one(module.coordinator_role[*].arn) : module.role.arn
  skip_destroy             = true # a rollback needs the previous revision
  runtime_platform {
    cpu_architecture        = upper(var.architecture)
    operating_system_family = "LINUX"
  }
  dynamic "ephemeral_storage" {
    for_each = each.value.disk > local.free_disk ? [each.value.disk] : [] # ECS refuses the default size
    content {
      size_in_gib = ephemeral_storage.value
    }
  }
  container_definitions = jsonencode([{
    name      = each.key
    image     = var.image
    essential = true
    command   = each.value.command
    memory    = each.value.memory # the process reads its own cgroup, where the task's limit may not show
    environment = [
      for name, value in merge(
        {
          AWS_REGION       = data.aws_region.current.region
          SABOT_CACHE_DIR  = "/tmp/sabot"
          SABOT_CACHE_SIZE = "${floor(each.value.disk * 0.9) - 8}GiB" # the rest is for the image and temporary files
          SABOT_LOG_FORMAT = "json"
          SABOT_MEMORY     = "${each.value.memory}MiB"
        },
        length(var.job_file_parameters) == 0 ? {} : {
          SABOT_PARAM = join(";", [for name, value in var.job_file_parameters : "${name}=${replace(value, ";", "\\;")}"])
        },
        # The text is part of the task definition, so that a rollback also restores the job file.
        var.job_file == null ? {} : { SABOT_JOB_FILE = "env:JOB_SQL", JOB_SQL = var.job_file },
        module.files.environment,
        local.container_environment,
        var.environment,
        { for flag, value in var.parameters : "SABOT_${upper(replace(flag, "-", "_"))}" => value },
        {
          SABOT_AS                = module.removal.job # the alarms look for metrics of this name
          SABOT_CLOUDWATCH        = "true"
          SABOT_BUCKET            = local.state
          SABOT_HTTP              = "0.0.0.0:8080"
          SABOT_TOKEN_WITHOUT_TLS = "true" # only members of the security group can connect
        },
      ) : { name = name, value = value }
    ]
    secrets      = [for name, arn in local.secrets : { name = name, valueFrom = arn }]
    portMappings = [for port in concat([local.is_cluster ? 7070 : 5432, 8080], values(var.http_sources)[*].port) : { containerPort = port, protocol = "tcp" }]
    stopTimeout  = 120 # the longest that Fargate allows; the last checkpoint may need it
    healthCheck = {
      command     = ["CMD", var.program, "healthcheck"] # the image has no shell
      interval    = 15
      timeout     = 10
      retries     = 4
      startPeriod = 300
    }
    dockerLabels = merge(
      # Tasks read secrets only at startup, so new tokens must cause a deployment.
      { for name, token in aws_secretsmanager_secret_version.tokens : "sabot.${name}" => token.version_id },
      # explain-rollout recognizes the tasks of a deployment by their revision.
      { "sabot.network" = sha1(jsonencode([sort(var.subnets), var.security_groups, var.public_ip])) },
    )
    repositoryCredentials = var.registry_credentials == null ? null : { credentialsParameter = var.registry_credentials }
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

resource "aws_ecs_service" "leader" {
  name            = local.leader
  cluster         = aws_ecs_cluster.job.arn
  task_definition = aws_ecs_task_definition.role[local.leader].arn
  desired_count   = local.is_cluster ? var.coordinators : 1
  launch_type     = "FARGATE"

  # Stop the old tasks first. Beside them, the new ones would be healthy standbys, and the deployment would
  # succeed before any had tried to resume the job.
  deployment_minimum_healthy_percent = 0
  deployment_maximum_percent         = 100
  availability_zone_rebalancing      = "DISABLED" # it needs room for additional tasks
  wait_for_steady_state              = true
  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }
  network_configuration {
    subnets          = var.subnets
    security_groups  = local.security_groups
    assign_public_ip = var.public_ip
  }
  service_registries {
    registry_arn = aws_service_discovery_service.leader.arn
  }
  dynamic "load_balancer" {
    for_each = local.leader_targets
    content {
      target_group_arn = load_balancer.value.arn
      container_name   = local.leader
      container_port   = load_balancer.value.port
    }
  }
  health_check_grace_period_seconds = length(local.leader_targets) == 0 ? null : 300
  lifecycle {
    postcondition {
      condition     = self.task_definition == aws_ecs_task_definition.role[local.leader].arn
      error_message = "The job could not start, so ECS has rolled it back. For the cause, run: aws logs tail ${aws_cloudwatch_log_group.job.name}"
    }
  }
  # Coordinators resize the workers' service, so they must start after it exists, and stop before it is drained.
  depends_on = [aws_vpc_security_group_egress_rule.job, aws_ecs_service.worker, aws_iam_role_policy.scaling]
}

# ECS tells Terraform that a deployment has failed, but not why. This step runs while the service waits. It must not
# depend on the service, because Terraform would then skip it after a failure.
resource "terraform_data" "explain_rollout" {
  triggers_replace = aws_ecs_task_definition.role[local.leader].arn
  provisioner "local-exec" {
    interpreter = ["sh"]
    command     = "${path.module}/explain-rollout"
    environment = {
      AWS_REGION = data.aws_region.current.region
      CLUSTER    = aws_ecs_cluster.job.arn
      REVISION   = self.triggers_replace
      LOG_GROUP  = aws_cloudwatch_log_group.job.name
      LOG_PREFIX = "sabot/${local.leader}"
    }
  }
  depends_on = [aws_service_discovery_service.leader] # slow to create, and no task starts without it
}

resource "aws_ecs_service" "worker" {
  count           = local.is_cluster ? 1 : 0
  name            = "worker"
  cluster         = aws_ecs_cluster.job.arn
  task_definition = aws_ecs_task_definition.role["worker"].arn
  desired_count   = var.workers.min

  # ECS never falls back from Spot, so the minimum runs on demand. Otherwise the job would stop without Spot capacity.
  force_new_deployment = true # required to change the strategy
  capacity_provider_strategy {
    capacity_provider = "FARGATE"
    base              = var.workers.min
    weight            = var.spot ? 0 : 1
  }
  dynamic "capacity_provider_strategy" {
    for_each = var.spot ? ["FARGATE_SPOT"] : []
    content {
      capacity_provider = capacity_provider_strategy.value
      weight            = 1
    }
  }
  network_configuration {
    subnets          = var.subnets
    security_groups  = local.security_groups
    assign_public_ip = var.public_ip
  }
  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }
  service_registries {
    registry_arn = aws_service_discovery_service.page[0].arn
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
    ignore_changes = [desired_count] # the leading coordinator sets it
  }
  depends_on = [aws_ecs_cluster_capacity_providers.job]
}
