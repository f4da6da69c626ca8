locals {
  # An invocation reports when it ends. Even if each takes all its time, one ends in every period of this length.
  period = 60 * (var.every + ceil(var.timeout / 60) + 1)
}

resource "aws_cloudwatch_metric_alarm" "lag" {
  count               = var.alarms.lag > 0 ? 1 : 0
  alarm_name          = "${local.name}-lag"
  alarm_description   = "Input of job ${var.job} has been waiting for more than ${var.alarms.lag} s."
  namespace           = "Sabot"
  metric_name         = "LagSeconds"
  dimensions          = { Job = var.job }
  statistic           = "Maximum"
  period              = local.period
  evaluation_periods  = 1
  comparison_operator = "GreaterThanThreshold"
  threshold           = var.alarms.lag
  treat_missing_data  = "notBreaching" # the alarm on invocations covers a job that does not run
  alarm_actions       = var.alarms.actions
  ok_actions          = var.alarms.actions
}

# An invocation without new input commits nothing, so an old commit is a problem only if there is a backlog.
resource "aws_cloudwatch_metric_alarm" "commit_age" {
  count               = var.alarms.commit_age > 0 ? 1 : 0
  alarm_name          = "${local.name}-commit-age"
  alarm_description   = "Input of job ${var.job} waits, but its last commit is more than ${var.alarms.commit_age} s old."
  evaluation_periods  = 1
  comparison_operator = "GreaterThanThreshold"
  threshold           = var.alarms.commit_age
  treat_missing_data  = "notBreaching"
  alarm_actions       = var.alarms.actions
  ok_actions          = var.alarms.actions

  metric_query {
    id          = "stalled"
    label       = "Age of the last commit while input waits"
    expression  = "age * (lag > 0)"
    return_data = true
  }
  dynamic "metric_query" {
    for_each = { age = "CommitAgeSeconds", lag = "LagSeconds" }
    content {
      id = metric_query.key
      metric {
        namespace   = "Sabot"
        metric_name = metric_query.value
        dimensions  = { Job = var.job }
        stat        = "Maximum"
        period      = local.period
      }
    }
  }
}

resource "aws_cloudwatch_metric_alarm" "invocations" {
  alarm_name          = "${local.name}-invocations"
  alarm_description   = "Job ${var.job} has completed no invocation for ${local.period / 60} minutes."
  evaluation_periods  = 1
  comparison_operator = "LessThanThreshold"
  threshold           = 1
  treat_missing_data  = "breaching" # the function was not invoked at all
  alarm_actions       = var.alarms.actions
  ok_actions          = var.alarms.actions

  metric_query {
    id          = "completed"
    label       = "Completed invocations"
    expression  = "invocations - errors"
    return_data = true
  }
  dynamic "metric_query" {
    for_each = { invocations = "Invocations", errors = "Errors" }
    content {
      id = metric_query.key
      metric {
        namespace   = "AWS/Lambda"
        metric_name = metric_query.value
        dimensions  = { FunctionName = aws_lambda_function.job.function_name }
        stat        = "Sum"
        period      = local.period
      }
    }
  }
}
