# One token controls the job, and the other only reads its page. A container without users also gets a password. All are
# ephemeral values that go to a write-only argument, so they appear in neither the plan nor the state.

locals {
  tokens = merge(
    { token = "SABOT_TOKEN", page-token = "SABOT_HTTP_TOKEN" },
    local.generates_password ? { password = "SQL_PASSWORDS" } : {},
  )
}

resource "aws_secretsmanager_secret" "tokens" {
  for_each                = local.tokens
  name                    = "sabot/${var.job}/${each.key}"
  kms_key_id              = var.kms_key
  recovery_window_in_days = 0 # otherwise the name stays taken for a week after terraform destroy
}

ephemeral "aws_secretsmanager_random_password" "tokens" {
  for_each            = local.tokens
  password_length     = 40
  exclude_punctuation = true
}

resource "aws_secretsmanager_secret_version" "tokens" {
  for_each                 = local.tokens
  secret_id                = aws_secretsmanager_secret.tokens[each.key].id
  secret_string_wo         = ephemeral.aws_secretsmanager_random_password.tokens[each.key].random_password
  secret_string_wo_version = var.token_version
}
