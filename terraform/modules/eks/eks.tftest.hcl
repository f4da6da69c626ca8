mock_provider "helm" {}

mock_provider "aws" {
  mock_resource "aws_iam_role" {
    defaults = { arn = "arn:aws:iam::123456789012:role/sabot-flights" }
  }
}

variables {
  job       = "flights"
  cluster   = "test"
  namespace = "jobs"
  image     = "registry.example.com/flights:1"
  bucket    = "my-jobs"
}

run "the_pods_get_the_role" {
  command = plan
  assert {
    condition = (
      aws_eks_pod_identity_association.job.namespace == module.release.namespace &&
      aws_eks_pod_identity_association.job.service_account == module.release.service_account
    )
    error_message = "the role belongs to another service account"
  }
}
