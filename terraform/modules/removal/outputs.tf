output "job" {
  description = "The name of the job. Pass it to the job's processes, so that they are destroyed before the log of requests."
  value       = var.job
  depends_on  = [aws_s3_object.deploying]
}
