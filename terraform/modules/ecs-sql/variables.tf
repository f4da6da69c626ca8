variable "name" {
  description = "Resources are named sabot-<name>, so no job may have the same name."
  type        = string
  default     = "sql"
  validation {
    condition     = can(regex("^[a-z0-9][a-z0-9-]{0,39}$", var.name))
    error_message = "The name has 1 to 40 lower-case letters, digits and hyphens, and does not begin with a hyphen."
  }
}

variable "image" {
  description = "The sabot image, as from make image JOB=./cmd/sabot."
  type        = string
}

variable "registry_credentials" {
  description = <<-EOT
    ARN of a Secrets Manager secret of the form {"username": "...", "password": "..."}, for a private image outside ECR.
  EOT
  type        = string
  default     = null
  validation {
    condition     = var.registry_credentials == null || can(regex("^arn:[a-z-]+:secretsmanager:[^:]+:[^:]+:secret:[^:]+$", var.registry_credentials))
    error_message = "Pass the full ARN of a Secrets Manager secret, without a key. ECS cannot read registry credentials from SSM."
  }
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
  description = "Name of the bucket with the state of the jobs."
  type        = string
}

variable "prefix" {
  description = "Prefix of the jobs in the bucket. The server can read all objects below it."
  type        = string
  default     = "jobs"
}

variable "jobs" {
  description = <<-EOT
    The jobs that clients may refresh, and in which they may create views: the outputs sql_access of the modules lambda and
    ecs. The views of other jobs can only be read.
  EOT
  type = list(object({
    job             = string
    aliases         = list(string)
    security_groups = list(string)
  }))
  default = []
}

variable "password_file" {
  description = "ARN of the secret with the users, their passwords and their grants. It has the form of those in secrets."
  type        = string
  validation {
    condition     = can(regex("^arn:[a-z-]+:(secretsmanager:.+:secret:|ssm:.+:parameter/)", var.password_file))
    error_message = "Pass the full ARN of a Secrets Manager secret or an SSM parameter, not its content."
  }
}

variable "tls" {
  description = "ARNs of the secrets with the certificate chain and its private key, both in PEM format."
  type        = object({ cert = string, key = string })
  validation {
    condition     = alltrue([for arn in values(var.tls) : can(regex("^arn:[a-z-]+:(secretsmanager:.+:secret:|ssm:.+:parameter/)", arn))])
    error_message = "Pass the full ARN of a Secrets Manager secret or an SSM parameter, not its content."
  }
}

variable "secrets" {
  description = <<-EOT
    Environment variables from Secrets Manager or SSM Parameter Store, by full ARN: { PGPASSWORD = "arn:..." }.
    To select a key of a JSON secret, append :KEY:: to the ARN.
  EOT
  type        = map(string)
  default     = {}
  validation {
    condition     = alltrue([for arn in var.secrets : can(regex("^arn:[a-z-]+:(secretsmanager:.+:secret:|ssm:.+:parameter/)", arn))])
    error_message = "Write each secret as the full ARN of a Secrets Manager secret or an SSM parameter."
  }
}

variable "secrets_version" {
  description = "Tasks read secrets only at startup. Increase this number to replace the tasks after a secret has changed."
  type        = number
  default     = 1
}

variable "script" {
  description = "Statements that each server runs before it accepts clients, such as CREATE VIEW."
  type        = string
  default     = null
}

variable "parameters" {
  description = "Flags of sabot sql by name, such as { max-connections = 200 }."
  type        = map(string)
  default     = {}
}

variable "servers" {
  description = "Number of servers, and the size of each in CPU units (1024 per vCPU), MB of memory and GiB of disk."
  type = object({
    count  = optional(number, 1)
    cpu    = optional(number, 1024)
    memory = optional(number, 2048)
    disk   = optional(number, 20)
  })
  default = {}
  validation {
    condition     = contains(range(20, 201), var.servers.disk)
    error_message = "A disk on Fargate has 20 to 200 GiB."
  }
}

variable "vpc" {
  description = "ID of the VPC."
  type        = string
}

variable "subnets" {
  description = <<-EOT
    IDs of the subnets for the servers, in zones that have Fargate. They must reach S3, the secrets and the image's
    registry.
  EOT
  type        = list(string)
}

variable "public_ip" {
  description = "Whether tasks get public addresses. They need them in subnets without a NAT gateway."
  type        = bool
  default     = false
}

variable "clients" {
  description = <<-EOT
    IPv4 ranges and security groups that may connect to port 5432, and ARNs of the target groups of Network Load
    Balancers. A target group needs the target type ip and the protocol TCP, since the server negotiates TLS itself.
  EOT
  type = object({
    cidrs           = optional(list(string), [])
    security_groups = optional(list(string), [])
    target_groups   = optional(list(string), [])
  })
  default = {}
}

variable "metrics" {
  description = "IPv4 ranges and security groups that may reach /metrics and the health checks on port 8080."
  type = object({
    cidrs           = optional(list(string), [])
    security_groups = optional(list(string), [])
  })
  default = {}
}

variable "kms_key" {
  description = <<-EOT
    ARN of a KMS key that encrypts the log. The server may also decrypt state and secrets with it.
    The key policy must allow CloudWatch Logs.
  EOT
  type        = string
  default     = null
}

variable "extra_kms_keys" {
  description = "ARNs of other KMS keys that encrypt state or secrets."
  type        = list(string)
  default     = []
}

variable "permissions_boundary" {
  description = "ARN of the permissions boundary for every role that this module creates."
  type        = string
  default     = null
}

variable "program" {
  description = "Path of sabot in the image, for the health check. Set it if the entry point is a wrapper."
  type        = string
  default     = "/proc/1/exe"
}
