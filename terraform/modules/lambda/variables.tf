variable "job" {
  description = "Name under which the job runs. Resources are named sabot-<job>."
  type        = string
  validation {
    condition     = can(regex("^[a-z0-9][a-z0-9-]{0,39}$", var.job))
    error_message = "A job's name has 1 to 40 lower-case letters, digits and hyphens, and does not begin with a hyphen."
  }
}

variable "package" {
  description = "The function's code: the path of a zip file from make lambda, or the URI of an image in ECR."
  type = object({
    zip   = optional(string)
    image = optional(string)
  })
  validation {
    condition     = (var.package.zip == null) != (var.package.image == null)
    error_message = "Set either package.zip or package.image."
  }
}

variable "architecture" {
  description = "CPU architecture of the package: arm64 or x86_64."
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

variable "memory" {
  description = "Memory in MB. Lambda allocates one vCPU per 1769 MB."
  type        = number
  default     = 1769
}

variable "disk" {
  description = "Size of the disk for cached state in MB. The first 512 MB are free of charge."
  type        = number
  default     = 512
}

variable "timeout" {
  description = "Invocation timeout in seconds."
  type        = number
  default     = 900
  validation {
    condition     = var.timeout >= 30 && var.timeout <= 900
    error_message = "The timeout must be between 30 and 900 seconds."
  }
}

variable "every" {
  description = "Invocation interval in minutes."
  type        = number
  default     = 1
  validation {
    condition     = var.every >= 1 && var.every <= 720 && floor(var.every) == var.every
    error_message = "Invocations start every 1 to 720 whole minutes."
  }
}

variable "reserve" {
  description = "Whether to reserve one execution, so that invocations never overlap. New AWS accounts cannot reserve any."
  type        = bool
  default     = true
}

variable "alarms" {
  description = "Alarm thresholds for input lag and commit age in seconds (0: no alarm), and ARNs to notify."
  type = object({
    lag        = optional(number, 1800)
    commit_age = optional(number, 1800)
    actions    = optional(list(string), [])
  })
  default = {}
}
