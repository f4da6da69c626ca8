terraform {
  required_version = ">= 1.11"
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 6.0" }
  }
}

provider "aws" {} # region and credentials from the environment, as for the AWS command line

# The network that AWS has created with the account. Its subnets have no NAT gateway, so tasks need public addresses.
data "aws_vpc" "default" {
  default = true
}

# Fargate runs no tasks in some older zones, or none on Arm. Unlike its name, a zone's ID is the same in all accounts.
data "aws_availability_zones" "fargate" {
  exclude_zone_ids = ["use1-az3", "usw1-az2", "apne1-az3"]
}

data "aws_subnets" "default" {
  filter {
    name   = "vpc-id"
    values = [data.aws_vpc.default.id]
  }
  filter {
    name   = "availability-zone-id"
    values = data.aws_availability_zones.fargate.zone_ids
  }
  filter {
    name   = "default-for-az" # others may be private
    values = ["true"]
  }
}

module "bucket" {
  source = "../../modules/bucket"
}

locals {
  input  = coalesce(var.input, "s3://${module.bucket.name}/input/*.parquet")
  output = coalesce(var.output, "s3://${module.bucket.name}/output")
}

module "flights" {
  source     = "../../modules/ecs"
  job        = "flights"
  image      = var.image
  bucket     = module.bucket.name
  read       = [local.input]
  write      = [local.output]
  parameters = { input = local.input, output = local.output, watch = "10s" }
  vpc        = data.aws_vpc.default.id
  subnets    = data.aws_subnets.default.ids
  public_ip  = true
  page       = { cidrs = [data.aws_vpc.default.cidr_block] }

  # A new account may run 6 vCPUs on demand and 6 on Spot, and a rollout runs each worker twice.
  workers = { max = 3 }
}
