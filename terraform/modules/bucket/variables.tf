variable "name" {
  description = "Name of the bucket. By default, AWS completes a name that begins with sabot-."
  type        = string
  default     = null
}

variable "force_destroy" {
  description = "Whether terraform destroy deletes the bucket with all state in it."
  type        = bool
  default     = false
}

variable "kms_key" {
  description = "ARN of the KMS key that encrypts new objects. Pass it to each job's module too. By default, S3 manages the key."
  type        = string
  default     = null
}

variable "notifications" {
  description = "Whether the bucket sends events to EventBridge, for Lambda jobs that read it with notifications."
  type        = bool
  default     = false
}
