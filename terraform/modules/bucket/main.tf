# The bucket that holds the state of any number of jobs.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

# Do not enable versioning: jobs replace and delete objects all the time, and S3 would keep and bill them all.
resource "aws_s3_bucket" "jobs" {
  bucket        = var.name
  bucket_prefix = var.name == null ? "sabot-" : null
  force_destroy = var.force_destroy
}

resource "aws_s3_bucket_public_access_block" "jobs" {
  bucket                  = aws_s3_bucket.jobs.bucket
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

# Never add a rule that expires objects by age: old objects can be live state. Jobs delete their own garbage.
resource "aws_s3_bucket_lifecycle_configuration" "jobs" {
  bucket = aws_s3_bucket.jobs.bucket
  rule {
    id     = "abandoned-uploads"
    status = "Enabled"
    filter {}
    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
  }
}

resource "aws_s3_bucket_server_side_encryption_configuration" "jobs" {
  bucket = aws_s3_bucket.jobs.bucket
  rule {
    bucket_key_enabled = var.kms_key != null # otherwise every S3 request is also a billed KMS request
    apply_server_side_encryption_by_default {
      sse_algorithm     = var.kms_key == null ? "AES256" : "aws:kms"
      kms_master_key_id = var.kms_key
    }
  }
}

resource "aws_s3_bucket_notification" "jobs" {
  count       = var.notifications ? 1 : 0
  bucket      = aws_s3_bucket.jobs.bucket
  eventbridge = true
}
