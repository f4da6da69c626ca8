# The job of the example python, which TestKubernetes adds to the example.

module "cities" {
  source              = "../../modules/eks"
  job                 = "cities"
  cluster             = var.cluster
  image               = var.image
  bucket              = module.bucket.name
  read                = ["s3://${module.bucket.name}/orders/"]
  write               = ["s3://${module.bucket.name}/corrected"]
  job_file            = file("../python/cities.sql")
  job_file_parameters = { input = "s3://${module.bucket.name}/orders/", output = "s3://${module.bucket.name}/corrected" }
}
