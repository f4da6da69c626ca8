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
  source  = "../../modules/bucket"
  kms_key = var.kms_key
}

locals {
  region = "?region=${data.aws_region.current.region}"
  input  = coalesce(var.input, "s3://${module.bucket.name}/input/*.parquet${local.region}")
  output = coalesce(var.output, "s3://${module.bucket.name}/output${local.region}")
}

module "flights" {
  source               = "../../modules/eks"
  job                  = "flights"
  cluster              = var.cluster
  image                = var.image
  bucket               = module.bucket.name
  read                 = [local.input]
  write                = [local.output]
  parameters           = { input = local.input, output = local.output, watch = "10s" }
  kms_key              = var.kms_key
  permissions_boundary = var.permissions_boundary
}
