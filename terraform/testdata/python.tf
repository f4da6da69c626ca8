# Added to the example python, this runs its job on ECS too.

data "aws_subnet" "default" {
  availability_zone = "eu-central-1a"
}

module "ecs" {
  source              = "../../modules/ecs"
  job                 = "cities-ecs"
  image               = var.image
  job_file            = file("cities.sql")
  job_file_parameters = { input = local.input, output = "${local.output}-ecs" }
  bucket              = module.bucket.name
  read                = [local.input]
  write               = ["${local.output}-ecs"]
  vpc                 = data.aws_subnet.default.vpc_id
  subnets             = [data.aws_subnet.default.id]
  environment         = { PYTHONPATH = "/tmp/files" } # the image's own modules must still be found
}
