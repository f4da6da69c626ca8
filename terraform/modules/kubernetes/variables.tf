variable "job" {
  description = "Name under which the job runs, also of the Helm release and its service account."
  type        = string
  validation {
    condition     = can(regex("^[a-z0-9][a-z0-9-]{0,39}$", var.job))
    error_message = "A job's name has 1 to 40 lower-case letters, digits and hyphens, and does not begin with a hyphen."
  }
}

variable "namespace" {
  description = "Kubernetes namespace, which is created if it does not exist."
  type        = string
  default     = "default"
}

variable "image" {
  description = "Image with the job's program, such as one from make image. By default, Sabot's own, for a job file."
  type        = string
  default     = ""
}

variable "bucket" {
  description = "URL of the job's state, such as s3://bucket/jobs?region=eu-central-1."
  type        = string
}

variable "job_file" {
  description = "Text of a SQL job, such as file(\"job.sql\"). It needs the sabot image."
  type        = string
  default     = ""
  nullable    = false
}

variable "job_file_parameters" {
  description = "Values for the job file's params."
  type        = map(string)
  default     = {}
}

variable "parameters" {
  description = "The job's parameters and flags of the engine by name, such as { checkpoint = \"10s\" }."
  type        = map(string)
  default     = {}
}

variable "service_account_annotations" {
  description = "Annotations of the service account, by which some clouds grant it a role."
  type        = map(string)
  default     = {}
}

variable "values" {
  description = "Additional chart values, such as { serviceMonitor = { enabled = true } }."
  type        = any
  default     = {}
}

variable "chart" {
  description = "Path or URL of the chart. By default, the one beside these modules."
  type        = string
  default     = null
}
