mock_provider "aws" {}

variables {
  job          = "flights"
  bucket       = "my-jobs"
  role         = "sabot-flights"
  files        = {}
  secret_files = {}
}

run "no_files" {
  command = plan
  assert {
    condition     = length(output.environment) + length(output.secrets) + length(aws_iam_role_policy.files) == 0
    error_message = "a job without files gets a variable or a permission"
  }
}

run "secrets_stay_out_of_the_bucket" {
  command = plan
  variables {
    files        = { "lib/rates.py" = "main.tf" }
    secret_files = { token = "arn:aws:ssm:us-east-1:123456789012:parameter/token" }
  }
  assert {
    condition     = output.environment.SABOT_FETCH_FILE == "/tmp/files/lib/rates.py=s3://my-jobs/job-files/flights/files/lib/rates.py,/tmp/files/token=env:SECRET_FILE_0"
    error_message = "the job fetches ${output.environment.SABOT_FETCH_FILE}"
  }
  assert {
    condition     = output.secrets == { SECRET_FILE_0 = var.secret_files.token }
    error_message = "the secret has another variable"
  }
}

run "names_stay_in_the_folder" {
  command = plan
  variables {
    files = { "../ca.pem" = "main.tf" }
  }
  expect_failures = [var.files]
}
