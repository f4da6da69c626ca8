variable "job" {
  description = "Name under which the job runs."
  type        = string
}

variable "period" {
  description = "Seconds over which metrics are aggregated. The job must report at least once in each period."
  type        = number
}

variable "always_running" {
  description = "Whether missing metrics mean that the job has stalled."
  type        = bool
}

variable "alarms" {
  description = "Threshold of each alarm (0: no alarm), and ARNs to notify."
  type = object({
    lag                  = number
    stalled              = number
    slow_sink            = number
    sinks                = optional(set(string), [])
    failed               = number
    dead_letters         = number
    failing_rows         = number
    late_rows            = number
    files_set_aside      = number
    retained_log_bytes   = number
    retained_log_percent = number
    rds_instances        = optional(list(string), [])
    actions              = list(string)
  })
}
