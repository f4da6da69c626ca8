# revenue.sql as a Lambda function that starts each minute. The table is in Glue, where Athena finds it.

terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

provider "aws" {} # region and credentials from the environment, as for the AWS command line

variable "postgres_secret" {
  description = "ARN of a secret or an SSM parameter whose value is the database's URL: postgres://USER:PASSWORD@HOST/DATABASE"
  type        = string
}

variable "vpc" {
  description = "If the database is private, the IDs of subnets and security groups from which it can be reached."
  type        = object({ subnets = list(string), security_groups = list(string) })
  default     = null
}

variable "package" {
  description = "The function's zip file, from make lambda."
  type        = string
  default     = "../../bin/lambda/sabot.zip"
}

module "bucket" {
  source = "../../terraform/modules/bucket"
}

resource "aws_glue_catalog_database" "shop" {
  name = "shop"
}

locals {
  folder = "s3://${module.bucket.name}/lake/revenue"
  table  = "${replace(aws_glue_catalog_database.shop.arn, ":database/", ":table/")}/revenue"
}

module "revenue" {
  source              = "../../terraform/modules/lambda"
  job                 = "revenue"
  package             = { zip = var.package }
  bucket              = module.bucket.name
  job_file            = file("${path.module}/revenue.sql")
  job_file_parameters = { lake = local.folder, catalog = "glue", table = "shop.revenue" }
  secrets             = { PGURL = var.postgres_secret }
  write               = [local.folder, local.table]
  vpc                 = var.vpc
}

output "state" {
  description = "To see the job's page, run: sabot ui --bucket URL"
  value       = module.revenue.state
}
