output "name" {
  description = "Name of the bucket."
  value       = aws_s3_bucket.jobs.bucket

  # Nothing may be written before the key is set.
  depends_on = [aws_s3_bucket_server_side_encryption_configuration.jobs]
}

output "arn" {
  description = "ARN of the bucket."
  value       = aws_s3_bucket.jobs.arn
}
