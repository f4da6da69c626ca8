variable "bucket" {
  description = "The name of the bucket that holds the job's state."
  type        = string
}

variable "prefix" {
  description = "The folder of all jobs in the bucket."
  type        = string
}

variable "job" {
  description = "The name of the job."
  type        = string
}

variable "protects" {
  description = "Attributes of the resources that must not be destroyed while the job exists, such as its function and its alarms."
  type        = any
}
