output "arn" {
  description = "ARN of the role."
  value       = aws_iam_role.start.arn

  # Resources that use the role must wait for its policy.
  depends_on = [aws_iam_role_policy.start]
}
