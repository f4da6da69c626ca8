# A job on Kubernetes, as a release of the Helm chart deploy/helm/sabot. It needs no cloud provider; on AWS, the
# module eks adds the job's role.

terraform {
  required_version = ">= 1.9"
  required_providers {
    helm = { source = "hashicorp/helm", version = ">= 3.0" }
  }
}

locals {
  param = join(";", [for name, value in var.job_file_parameters : "${name}=${replace(value, ";", "\\;")}"])
}

resource "helm_release" "job" {
  name             = var.job
  namespace        = var.namespace
  create_namespace = true
  chart            = coalesce(var.chart, "${path.module}/../../../deploy/helm/sabot")
  values = [
    yamlencode({
      image          = var.image
      jobFile        = var.job_file
      bucket         = var.bucket
      parameters     = merge(local.param == "" ? {} : { param = local.param }, var.parameters, { as = var.job })
      serviceAccount = { annotations = var.service_account_annotations }
    }),
    yamlencode(var.values),
  ]
}
