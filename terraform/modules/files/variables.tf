variable "job" {
  description = "Name under which the job runs."
  type        = string
}

variable "bucket" {
  description = "Name of the bucket for the job's state."
  type        = string
}

variable "role" {
  description = "Name of the job's role."
  type        = string
}

variable "extra_roles" {
  description = "Names of the job's other roles, which may read the files too."
  type        = list(string)
  default     = []
}

variable "files" {
  description = "Paths of local files, by name."
  type        = map(string)
  validation {
    condition     = alltrue([for name in concat(keys(var.files), keys(var.secret_files)) : can(regex("^(\\w[\\w.-]*/)*\\w[\\w.-]*$", name))])
    error_message = "Each name in files and secret_files is a relative path of letters, digits, dots, underscores and hyphens, such as tls/ca.pem."
  }
  validation {
    condition     = length(setintersection(keys(var.files), keys(var.secret_files))) == 0
    error_message = "A name is both in files and in secret_files. Rename one of them."
  }
}

variable "secret_files" {
  description = "ARNs of secrets, by name."
  type        = map(string)
  validation {
    condition     = alltrue([for arn in var.secret_files : can(regex("^arn:[a-z-]+:(secretsmanager:.+:secret:|ssm:.+:parameter/)", arn))])
    error_message = "Write each entry of secret_files as the full ARN of a Secrets Manager secret or an SSM parameter."
  }
}
