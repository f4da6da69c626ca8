variable "image" {
  description = "Image with the flights example, in ECR or a public registry. README.md says how to push it."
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
