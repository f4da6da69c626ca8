output "environment" {
  description = "Environment variables that make a process fetch the files."
  value = length(local.origins) == 0 ? {} : {
    SABOT_FETCH_FILE = join(",", [for name, origin in local.origins : "/tmp/files/${name}=${origin}"])
    # Nothing reads this variable. It replaces the processes when a file changes.
    FILES_VERSION = substr(sha256(join(",", [for object in aws_s3_object.file : object.source_hash])), 0, 12)
  }

  depends_on = [aws_iam_role_policy.files]
}

output "secrets" {
  description = "ARNs of the secrets that the process needs, by environment variable."
  value       = { for name, variable in local.variables : variable => var.secret_files[name] }
}
