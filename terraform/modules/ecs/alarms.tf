module "alarms" {
  source         = "../alarms"
  job            = var.job
  alarms         = var.alarms
  period         = 300
  always_running = true
}

moved {
  from = aws_cloudwatch_metric_alarm.lag[0]
  to   = module.alarms.aws_cloudwatch_metric_alarm.job["lag"]
}
