mock_provider "aws" {}

variables {
  name      = "sabot-flights"
  image     = "registry.example.com/flights:1"
  log_group = "arn:aws:logs:eu-central-1:123456789012:log-group:/sabot/flights"
  secrets   = { PASSWORD = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:db-a1b2c3:password::" }
}

run "the_role_covers_only_the_log_and_the_secret" {
  command = plan
  assert {
    condition = flatten(jsondecode(aws_iam_role_policy.start.policy).Statement[*].Resource) == [
      "${var.log_group}:*", trimsuffix(var.secrets.PASSWORD, ":password::"),
    ]
    error_message = "the policy has other resources"
  }
}

run "the_role_can_read_the_registry_credentials" {
  command = plan
  variables {
    registry_credentials = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:registry-a1b2c3"
  }
  assert {
    condition     = contains(flatten(jsondecode(aws_iam_role_policy.start.policy).Statement[*].Resource), var.registry_credentials)
    error_message = "ECS could not log in to the registry"
  }
}
