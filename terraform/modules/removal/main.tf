# Two objects in the bucket that coordinate `sabot rm` with `terraform destroy`. They rely on Terraform
# destroying resources in the reverse order of their creation.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

locals {
  folder = join("/", compact([trim(var.prefix, "/"), var.job]))

  refusal = <<-EOT
    The job still exists. If it has a replication slot, that would stay and fill the database's disk. Run:
      sabot rm ${var.job} --bucket s3://${join("/", compact([var.bucket, trim(var.prefix, "/")]))}
    Then run Terraform again. To keep the job and run it elsewhere, set SABOT_KEEP_JOB=1 instead.
  EOT
}

# The log of the owner's requests. `sabot rm` leaves its request here, so that the deployment does not start
# the job again. Terraform deletes the log once the processes are gone.
resource "aws_s3_object" "requests" {
  bucket  = var.bucket
  key     = "${local.folder}/REQUESTS"
  content = "[]"
  lifecycle {
    # Any update could overwrite pending requests.
    ignore_changes = [content, content_type, metadata, tags, tags_all]
  }
}

# `sabot rm` deletes this marker. Terraform's refresh then drops it from the state, and the provisioner never runs.
resource "aws_s3_object" "deployed" {
  bucket     = var.bucket
  key        = "${local.folder}/DEPLOYED"
  content    = local.refusal
  depends_on = [var.protects]

  provisioner "local-exec" {
    when        = destroy
    quiet       = true
    command     = "test -n \"$SABOT_KEEP_JOB\" || { echo \"$REFUSAL\"; exit 1; }"
    environment = { REFUSAL = self.content }
  }
}

# The same marker, written before the processes start. If the first apply fails or is interrupted, the job may
# have a slot although the resource above does not exist. This one then refuses, but only once the processes are gone.
resource "aws_s3_object" "deploying" {
  bucket     = var.bucket
  key        = "${local.folder}/DEPLOYED"
  content    = local.refusal
  depends_on = [aws_s3_object.requests]

  provisioner "local-exec" {
    when        = destroy
    quiet       = true
    command     = "test -n \"$SABOT_KEEP_JOB\" || { echo \"$REFUSAL\"; exit 1; }"
    environment = { REFUSAL = self.content }
  }
}
