# A job file that TestKubernetes adds to the example.

variable "note" {
  default = "a;b"
}

module "copy" {
  source              = "../../modules/eks"
  job                 = "copy"
  cluster             = var.cluster
  bucket              = module.bucket.name
  read                = ["s3://${module.bucket.name}/events/"]
  write               = ["s3://${module.bucket.name}/copies"]
  values              = { serviceMonitor = { enabled = true }, autoscaling = { enabled = true } }
  job_file_parameters = { bucket = module.bucket.name, note = var.note }
  job_file            = <<-EOT
    job: events
    params: {bucket: none, note: none}
    sources:
      events: {file: {url: "s3://$${bucket}/events/", watch: 1s}}
    operators:
      labeled: {from: events, add: {label: "'$${note}'"}}
    sinks:
      out: {from: labeled, file: {url: "s3://$${bucket}/copies", format: jsonl, roll_age: 1s}}
  EOT
}
