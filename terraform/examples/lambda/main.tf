terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

provider "aws" {} # region and credentials from the environment, as for the AWS command line

module "bucket" {
  source        = "../../modules/bucket"
  notifications = true
}

locals {
  input  = coalesce(var.input, "s3://${module.bucket.name}/input/*.parquet")
  output = coalesce(var.output, "s3://${module.bucket.name}/output")
}

module "flights" {
  source     = "../../modules/lambda"
  job        = "flights"
  package    = { zip = var.package }
  bucket     = module.bucket.name
  read       = [local.input]
  write      = [local.output]
  parameters = { input = local.input, output = local.output, watch = "10s" }

  max_workers = 8 # tasks that share a backlog

  # Another bucket may not send its events to EventBridge.
  notifications = var.input == null
}
