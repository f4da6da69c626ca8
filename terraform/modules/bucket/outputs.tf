output "name" {
  description = "Name of the bucket."
  value       = aws_s3_bucket.jobs.bucket

  # Nothing may be written before the key is set. A destroy that a job refuses must also leave these settings in place.
  depends_on = [
    aws_s3_bucket_server_side_encryption_configuration.jobs,
    aws_s3_bucket_public_access_block.jobs,
    aws_s3_bucket_notification.jobs,
  ]
}

output "arn" {
  description = "ARN of the bucket."
  value       = aws_s3_bucket.jobs.arn
}
