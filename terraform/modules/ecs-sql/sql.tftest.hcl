mock_provider "aws" {
  mock_resource "aws_iam_role" {
    defaults = { arn = "arn:aws:iam::123456789012:role/sabot-sql" }
  }
  mock_resource "aws_service_discovery_service" {
    defaults = { arn = "arn:aws:servicediscovery:eu-central-1:123456789012:service/srv-1" }
  }
}

variables {
  image         = "registry.example.com/sabot:1"
  bucket        = "my-jobs"
  vpc           = "vpc-1"
  subnets       = ["subnet-1"]
  password_file = "arn:aws:ssm:eu-central-1:123456789012:parameter/passwords"
  tls = {
    cert = "arn:aws:ssm:eu-central-1:123456789012:parameter/cert"
    key  = "arn:aws:ssm:eu-central-1:123456789012:parameter/key"
  }
}

run "no_port_is_open_by_default" {
  command = plan
  assert {
    condition     = length(aws_vpc_security_group_ingress_rule.server) == 0
    error_message = "a port is open"
  }
}

run "each_peer_reaches_only_its_port" {
  command = plan
  variables {
    clients = { cidrs = ["10.0.0.0/16"] }
    metrics = { security_groups = ["sg-1"] }
  }
  assert {
    condition = { "10.0.0.0/16" = 5432, "sg-1" = 8080 } == {
      for r in aws_vpc_security_group_ingress_rule.server : coalesce(r.cidr_ipv4, r.referenced_security_group_id) => r.to_port
    }
    error_message = "the rules differ from the variables"
  }
}

run "a_plain_password_is_refused" {
  command = plan
  variables {
    password_file = "open sesame"
  }
  expect_failures = [var.password_file]
}

run "a_listed_job_admits_the_server" {
  command = plan
  variables {
    jobs = [
      { job = "shop", aliases = ["arn:aws:lambda:eu-central-1:123456789012:function:sabot-shop:wake"], security_groups = [] },
      { job = "clicks", aliases = [], security_groups = ["sg-2"] },
    ]
  }
  assert {
    condition     = [for r in aws_vpc_security_group_ingress_rule.job : "${r.security_group_id}:${r.from_port}-${r.to_port}"] == ["sg-2:8080-8080"]
    error_message = "the server reaches other ports than that of the syncs"
  }
}

run "registered_tasks_do_not_stop_destroy" {
  command = plan
  assert {
    condition     = aws_service_discovery_service.server.force_destroy
    error_message = "Cloud Map would refuse to delete the service"
  }
}

run "a_private_image_is_pulled_with_credentials" {
  command = plan
  variables {
    registry_credentials = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:registry-a1b2c3"
  }
  assert {
    condition     = jsondecode(aws_ecs_task_definition.server.container_definitions)[0].repositoryCredentials.credentialsParameter == var.registry_credentials
    error_message = "the task definition lacks the credentials"
  }
}

run "the_cache_grows_with_the_disk" {
  command = plan
  variables {
    servers = { disk = 200 }
  }
  assert {
    condition     = aws_ecs_task_definition.server.ephemeral_storage[0].size_in_gib == 200 && local.environment.SABOT_CACHE_SIZE == "172GiB"
    error_message = "the disk or the cache has another size"
  }
}
