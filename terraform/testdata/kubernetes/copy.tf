# A SQL job that TestKubernetes adds to the example.

variable "note" {
  default = "a;b"
}

locals {
  sql = {
    enabled        = true
    passwordSecret = "sql"
    tlsSecret      = "sql"
    script         = "CREATE VIEW declared AS SELECT 6 AS m"
    parameters     = { max-connections = 7 }
  }
}

module "copy" {
  source              = "../../modules/eks"
  job                 = "copy"
  cluster             = var.cluster
  bucket              = module.bucket.name
  read                = ["s3://${module.bucket.name}/events/"]
  write               = ["s3://${module.bucket.name}/copies"]
  values              = { serviceMonitor = { enabled = true }, autoscaling = { enabled = true }, sql = local.sql }
  job_file_parameters = { bucket = module.bucket.name, note = var.note }
  job_file            = <<-EOT
    CREATE TABLE events WITH (connector = 'file', url = 's3://$${bucket}/events/', watch = '1s');
    CREATE TABLE copies WITH (connector = 'file', url = 's3://$${bucket}/copies', format = 'jsonl', roll_age = '1s');
    INSERT INTO copies SELECT *, '$${note}' AS label FROM events;
  EOT
}

# A job in one container, which reads the same input.
module "single" {
  source   = "../../modules/eks"
  job      = "single"
  cluster  = var.cluster
  bucket   = module.bucket.name
  read     = ["s3://${module.bucket.name}/events/"]
  values   = { container = { enabled = true }, sql = { passwordSecret = "sql", tlsSecret = "sql" } }
  job_file = <<-EOT
    SET client_views = true;
    CREATE TABLE events WITH (connector = 'file', url = 's3://${module.bucket.name}/events/', watch = '1s');
    CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM events;
  EOT
}
