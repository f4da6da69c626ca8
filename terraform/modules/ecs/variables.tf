variable "job" {
  description = "Name under which the job runs. Resources are named sabot-<job>."
  type        = string
  validation {
    condition     = can(regex("^[a-z0-9][a-z0-9-]{0,39}$", var.job))
    error_message = "A job's name has 1 to 40 lower-case letters, digits and hyphens, and does not begin with a hyphen."
  }
}

variable "image" {
  description = "Image with the job's program, such as one from make image."
  type        = string
}

variable "architecture" {
  description = "CPU architecture of the image: arm64 or x86_64."
  type        = string
  default     = "arm64"
  validation {
    condition     = contains(["arm64", "x86_64"], var.architecture)
    error_message = "The architecture is arm64 or x86_64."
  }
}

variable "bucket" {
  description = "Name of the bucket for the job's state."
  type        = string
}

variable "prefix" {
  description = "Prefix in the bucket below which the job's state is stored."
  type        = string
  default     = "jobs"
}

variable "read" {
  description = "The job's inputs: URLs of files, folders or patterns in S3, and ARNs of Kinesis streams."
  type        = list(string)
  default     = []
}

variable "write" {
  description = "The job's outputs: URLs of folders in S3, and ARNs of Kinesis streams."
  type        = list(string)
  default     = []
}

variable "parameters" {
  description = "The job's parameters and flags of the engine by name, such as { checkpoint = \"10s\" }."
  type        = map(string)
  default     = {}
}

variable "secrets" {
  description = "Additional environment variables from Secrets Manager, such as { PGPASSWORD = \"arn:...\" }."
  type        = map(string)
  default     = {}
}

variable "vpc" {
  description = "ID of the VPC."
  type        = string
}

variable "subnets" {
  description = "IDs of the subnets for coordinators and workers. They must reach S3 and the image's registry."
  type        = list(string)
}

variable "public_ip" {
  description = "Whether tasks get public addresses. They need them in subnets without a NAT gateway."
  type        = bool
  default     = false
}

variable "coordinators" {
  description = "Number of coordinators. One leads, the others stand by."
  type        = number
  default     = 2
}

variable "workers" {
  description = "Minimum and maximum number of workers, and the size of each in CPU units (1024 per vCPU) and MB."
  type = object({
    min    = optional(number, 1)
    max    = optional(number, 16)
    cpu    = optional(number, 1024)
    memory = optional(number, 2048)
  })
  default = {}
}

variable "spot" {
  description = "Whether workers use Fargate Spot, which costs less but may be interrupted. Other workers then take over."
  type        = bool
  default     = true
}

variable "alarms" {
  description = "Alarm thresholds for input lag and commit age in seconds (0: no alarm), and ARNs to notify."
  type = object({
    lag        = optional(number, 600)
    commit_age = optional(number, 300)
    actions    = optional(list(string), [])
  })
  default = {}
}
