mock_provider "aws" {}

variables {
  bucket   = "state"
  prefix   = "/jobs/"
  job      = "shop"
  protects = []
}

run "objects_are_in_the_folder_of_the_job" {
  command = plan
  assert {
    condition     = aws_s3_object.requests.key == "jobs/shop/REQUESTS" && aws_s3_object.deployed.key == "jobs/shop/DEPLOYED"
    error_message = "sabot rm would not find the objects."
  }
  assert {
    condition     = strcontains(aws_s3_object.deployed.content, "sabot rm")
    error_message = "sabot rm would not recognize the marker of a job that has never started."
  }
}
