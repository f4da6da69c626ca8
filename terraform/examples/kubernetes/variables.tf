variable "cluster" {
  description = "Name of an EKS cluster with the add-on eks-pod-identity-agent."
  type        = string
}

variable "image" {
  description = "Image with the flights example, as pushed to a registry after: make image JOB=./examples/flights"
  type        = string
}

variable "input" {
  description = "URL of the flight records in S3. By default, the folder input of a new bucket."
  type        = string
  default     = null
}

variable "output" {
  description = "URL of a folder in S3 for the results. By default, the folder output of the new bucket."
  type        = string
  default     = null
}

variable "kms_key" {
  description = "ARN of the KMS key that encrypts the bucket."
  type        = string
  default     = null
}

variable "permissions_boundary" {
  description = "ARN of the permissions boundary for the job's role."
  type        = string
  default     = null
}
