terraform {
  required_version = ">= 1.9"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

provider "aws" {} # region and credentials from the environment, as for the AWS command line

variable "image" {
  description = "The image in ECR, from: make image PYTHON_JOB=terraform/examples/python ARCH=arm64 PUSH=..."
  type        = string
}

module "bucket" {
  source        = "../../modules/bucket"
  notifications = true
}

locals {
  input  = "s3://${module.bucket.name}/input/*.jsonl"
  output = "s3://${module.bucket.name}/output"
}

module "cities" {
  source              = "../../modules/lambda"
  job                 = "cities"
  package             = { image = var.image }
  job_file            = file("cities.sql")
  job_file_parameters = { input = local.input, output = local.output }
  bucket              = module.bucket.name
  read                = [local.input]
  write               = [local.output]
  notifications       = true
}

output "bucket" {
  description = "Put orders into the folder input of this bucket. Results appear in the folder output."
  value       = module.bucket.name
}
