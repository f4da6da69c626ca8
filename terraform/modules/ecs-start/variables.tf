variable "name" {
  description = "Name of the role, without the suffix -start."
  type        = string
}

variable "image" {
  description = "Image that the tasks run."
  type        = string
}

variable "registry_credentials" {
  description = "ARN of the secret with the credentials for a private image outside ECR."
  type        = string
  default     = null
}

variable "log_group" {
  description = "ARN of their log group."
  type        = string
}

variable "secrets" {
  description = "Full ARNs of their secrets, by environment variable."
  type        = map(string)
}

variable "kms_keys" {
  description = "ARNs of the KMS keys that encrypt the secrets."
  type        = list(string)
  default     = []
}

variable "permissions_boundary" {
  description = "ARN of the permissions boundary for every role that this module creates."
  type        = string
  default     = null
}
