# Permissions for the catalogs of Iceberg tables. The files of a table in Glue need an S3 URL of their own.

locals {
  # Glue checks a request against the table, its database and the catalog.
  glue_form = "^(?P<account>arn:[a-z-]+:glue:[^:]*:[^:]*):table/(?P<database>[^/]+)/"
  glue = { for side, arns in { read = var.read, write = var.write } : side => distinct(flatten([
    for arn in arns : [for g in regexall(local.glue_form, arn) : ["${g.account}:catalog", "${g.account}:database/${g.database}", arn]]
  ])) }

  # The ARN of a table in a table bucket has an ID, which is unknown until the table exists. The ARN of the bucket
  # covers all its tables.
  s3tables_form = "^(?P<bucket>arn:[a-z-]+:s3tables:[^:]*:[^:]*:bucket/[^/]+)(?P<table>/table/.+)?$"
  s3tables = { for side, arns in { read = var.read, write = var.write } : side => flatten([
    for arn in arns : regexall(local.s3tables_form, arn)
  ]) }

  iceberg_statements = [
    {
      Sid      = "InputCatalog"
      Action   = ["glue:GetTable"]
      Resource = local.glue.read
    },
    {
      Sid      = "OutputCatalog"
      Action   = ["glue:GetTable", "glue:UpdateTable", "glue:CreateTable", "glue:GetDatabase", "glue:CreateDatabase"]
      Resource = local.glue.write
    },
    {
      Sid      = "TableBucket"
      Action   = ["s3tables:GetTableBucket"]
      Resource = distinct([for t in concat(local.s3tables.read, local.s3tables.write) : t.bucket])
    },
    {
      Sid      = "InputTable"
      Action   = ["s3tables:GetTableMetadataLocation", "s3tables:GetTableData"]
      Resource = [for t in local.s3tables.read : "${t.bucket}${coalesce(t.table, "/table/*")}"]
    },
    {
      Sid = "OutputTable"
      Action = [
        "s3tables:GetTableMetadataLocation", "s3tables:GetTableData", "s3tables:UpdateTableMetadataLocation",
        "s3tables:PutTableData",
      ]
      Resource = [for t in local.s3tables.write : "${t.bucket}${coalesce(t.table, "/table/*")}"]
    },
    {
      Sid      = "NewTable"
      Action   = ["s3tables:CreateTable", "s3tables:GetNamespace", "s3tables:CreateNamespace"]
      Resource = [for t in local.s3tables.write : t.bucket if t.table == null]
    },
  ]
}
