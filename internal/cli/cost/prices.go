package cost

// List prices in dollars for us-east-1 on 17 December 2026.
const (
	writeRequest   = 0.005 / 1000  // S3: PUT, COPY, POST, LIST
	readRequest    = 0.0004 / 1000 // S3: GET
	lambdaGBSecond = 0.0000133334  // on Arm
	fargateCPU     = 0.03238       // per vCPU-hour on Arm
	fargateMemory  = 0.00356       // per GB-hour on Arm
)

// Prices that have not been checked against the price lists.
const (
	spot              = 0.31         // Fargate Spot, as a fraction of the on-demand price
	diskGBSecond      = 0.0000000309 // Lambda's ephemeral storage beyond 512 MB
	lambdaCall        = 0.20 / 1e6
	bridgeEvent       = 1.00 / 1e6 // a scheduled invocation or an S3 event
	queueRequest      = 0.40 / 1e6
	nodeCPU           = 0.0363 // per vCPU-hour with 2 GB on c7g
	clusterHour       = 0.10   // EKS control plane
	addressHour       = 0.005  // public IPv4 address
	natHour           = 0.045
	endpointHour      = 0.01 // an interface endpoint, per zone
	registrationMonth = 0.10 // a task in Cloud Map
	zoneMonth         = 0.50
	storageGB         = 0.023 // S3 Standard, per month
	metricMonth       = 0.30
	alarmMonth        = 0.10 // per metric that an alarm reads
	logGB             = 0.50 // ingestion; two weeks of storage add less than 3%
	secretMonth       = 0.40
	keyMonth          = 1.00 // with S3 Bucket Keys, the requests are negligible
)
