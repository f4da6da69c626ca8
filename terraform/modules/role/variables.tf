variable "name" {
  description = "Name of the role."
  type        = string
}

variable "service" {
  description = "AWS service that runs the job, such as lambda.amazonaws.com."
  type        = string
}

variable "bucket" {
  description = "Name of the bucket for the job's state."
  type        = string
}

variable "prefix" {
  description = "Prefix in the bucket below which the job's state is stored."
  type        = string
}

variable "read" {
  description = "The job's inputs: URLs of files, folders or patterns in S3, and ARNs of Kinesis streams."
  type        = list(string)
  default     = []
  validation {
    condition     = alltrue([for r in var.read : can(regex("^(s3://[^/?]+|arn:[a-z-]+:kinesis:)", r))])
    error_message = "Write each entry of read as s3://bucket/path or as the ARN of a Kinesis stream."
  }
}

variable "write" {
  description = "The job's outputs: URLs of folders in S3, and ARNs of Kinesis streams."
  type        = list(string)
  default     = []
  validation {
    condition     = alltrue([for w in var.write : can(regex("^(s3://[^/?]+|arn:[a-z-]+:kinesis:)", w))])
    error_message = "Write each entry of write as s3://bucket/folder or as the ARN of a Kinesis stream."
  }
}
