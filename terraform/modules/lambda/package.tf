# Lambda accepts a package for any CPU, and fails only when it tries to start the program.

locals {
  go_architectures = { arm64 = "arm64", x86_64 = "amd64" }

  # Sabot's zip files begin with an empty entry named cpu-arm64 or cpu-amd64. These nine bytes start at offset 30, which is
  # offset 40 in Base64.
  first_entry = local.zip ? substr(filebase64(var.package.zip), 40, 12) : null

  # If a package does not name its CPU, only an invocation can reveal a mismatch.
  package_architecture = coalesce(one([
    for architecture, name in local.go_architectures : architecture
    if local.first_entry == base64encode("cpu-${name}") || can(regex(":[^:/]*-${name}$", var.package.image))
  ]), var.architecture)
}
