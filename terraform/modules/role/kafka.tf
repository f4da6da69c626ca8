# Permissions for MSK with IAM authentication. The ARN of a topic also identifies its cluster.

locals {
  kafka_form  = "^(?P<account>arn:[a-z-]+:kafka:[^:]*:[^:]*):(?P<kind>topic|group)/(?P<cluster>[^/]+/[^/]+)/"
  kafka_read  = [for arn in var.read : merge(regex(local.kafka_form, arn), { arn = arn }) if can(regex(local.kafka_form, arn))]
  kafka_write = [for arn in var.write : merge(regex(local.kafka_form, arn), { arn = arn }) if can(regex(local.kafka_form, arn))]

  kafka_statements = [
    {
      Sid      = "InputCluster"
      Action   = ["kafka-cluster:Connect"]
      Resource = distinct([for k in local.kafka_read : "${k.account}:cluster/${k.cluster}"])
    },
    {
      Sid      = "InputTopic"
      Action   = ["kafka-cluster:DescribeTopic", "kafka-cluster:DescribeTopicDynamicConfiguration", "kafka-cluster:ReadData"]
      Resource = [for k in local.kafka_read : k.arn if k.kind == "topic"]
    },
    {
      Sid      = "OutputCluster"
      Action   = ["kafka-cluster:Connect", "kafka-cluster:WriteDataIdempotently"]
      Resource = distinct([for k in local.kafka_write : "${k.account}:cluster/${k.cluster}"])
    },
    {
      # A sink also reads its topic, to find out what was published before a crash.
      Sid = "OutputTopic"
      Action = [
        "kafka-cluster:DescribeTopic", "kafka-cluster:DescribeTopicDynamicConfiguration", "kafka-cluster:CreateTopic",
        "kafka-cluster:ReadData", "kafka-cluster:WriteData",
      ]
      Resource = local.kafka_write[*].arn
    },
    {
      # Sources report their offsets to the group sabot-JOB-INSTANCE. Sinks keep their progress in groups below
      # sabot.JOB/, and the owners of a topic in a group below sabot.owners/.
      Sid    = "Groups"
      Action = ["kafka-cluster:DescribeGroup", "kafka-cluster:AlterGroup"]
      Resource = distinct(concat(
        [for k in local.kafka_read : k.kind == "group" ? k.arn : "${k.account}:group/${k.cluster}/sabot-${var.job}-????????"],
        [for k in local.kafka_write : "${k.account}:group/${k.cluster}/sabot.${var.job}/*"],
        [for k in local.kafka_write : "${k.account}:group/${k.cluster}/sabot.owners/*"],
      ))
    },
    {
      Sid      = "Transactions"
      Action   = ["kafka-cluster:DescribeTransactionalId", "kafka-cluster:AlterTransactionalId"]
      Resource = distinct([for k in local.kafka_write : "${k.account}:transactional-id/${k.cluster}/sabot.${var.job}/*"])
    },
  ]
}
