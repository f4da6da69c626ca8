terraform {
  required_version = ">= 1.9"
  required_providers {
    aws  = { source = "hashicorp/aws", version = ">= 6.0" }
    helm = { source = "hashicorp/helm", version = ">= 3.0" }
  }
}

provider "aws" {} # region and credentials from the environment, as for the AWS command line

provider "helm" {
  kubernetes = { config_path = "~/.kube/config" }
}

data "aws_region" "current" {}

module "bucket" {
  source = "../../modules/bucket"
}

locals {
  region = "?region=${data.aws_region.current.region}"
  input  = coalesce(var.input, "s3://${module.bucket.name}/input/*.parquet${local.region}")
  output = coalesce(var.output, "s3://${module.bucket.name}/output${local.region}")
}

module "role" {
  source  = "../../modules/role"
  name    = "sabot-flights"
  service = "pods.eks.amazonaws.com"
  bucket  = module.bucket.name
  prefix  = "jobs"
  job     = "flights"
  read    = [local.input]
  write   = [local.output]
}

# Gives the role to the pods of the job.
resource "aws_eks_pod_identity_association" "flights" {
  cluster_name    = var.cluster
  namespace       = "default"
  service_account = "flights"
  role_arn        = module.role.arn
}

module "flights" {
  source     = "../../modules/kubernetes"
  job        = "flights"
  image      = var.image
  bucket     = "s3://${module.bucket.name}/jobs${local.region}"
  parameters = { input = local.input, output = local.output, watch = "10s" }
  depends_on = [aws_eks_pod_identity_association.flights]
}
