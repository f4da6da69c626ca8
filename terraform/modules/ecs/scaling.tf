resource "aws_appautoscaling_target" "worker" {
  count              = local.is_cluster ? 1 : 0
  service_namespace  = "ecs"
  resource_id        = "service/${aws_ecs_cluster.job.name}/${aws_ecs_service.worker[0].name}"
  scalable_dimension = "ecs:service:DesiredCount"
  min_capacity       = var.workers.min
  max_capacity       = var.workers.max
}

# The coordinator reports the number of workers that the job needs in percent of the running ones. A target of 100
# therefore makes the number of workers follow the wanted one.
resource "aws_appautoscaling_policy" "worker" {
  count              = local.is_cluster ? 1 : 0
  name               = "wanted-workers"
  policy_type        = "TargetTrackingScaling"
  service_namespace  = aws_appautoscaling_target.worker[0].service_namespace
  resource_id        = aws_appautoscaling_target.worker[0].resource_id
  scalable_dimension = aws_appautoscaling_target.worker[0].scalable_dimension
  target_tracking_scaling_policy_configuration {
    target_value       = 100
    scale_out_cooldown = 60
    scale_in_cooldown  = 60
    customized_metric_specification {
      namespace   = "Sabot"
      metric_name = "WantedWorkersPercent"
      statistic   = "Average"
      dimensions {
        name  = "Job"
        value = var.job
      }
    }
  }
}
