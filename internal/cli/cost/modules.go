package cost

import "time"

// The defaults of the Terraform modules and the Helm chart. TestModulesMatch compares them with
// their sources.
const (
	lambdaMiB   = 1769 // comes with one vCPU
	batchWindow = 20 * time.Second

	freeDiskMB   = 512
	maxDiskMB    = 10240
	diskPerState = 2
	cacheShare   = 0.75 // of the disk

	serverCPU     = 1.0
	serverGiB     = 2.0
	serverPodCPU  = 0.5
	serverSecrets = 3 // the passwords, the certificate and its key

	containerCPU        = 0.25
	containerGiB        = 1.0
	containerCheckpoint = 10 * time.Second
	containerSecrets    = ecsTokens + 1 // and the password

	coordinators      = 2
	minWorkers        = 1
	workerPods        = 2 // the chart does not autoscale by default
	workerCPU         = 1.0
	workerGiB         = 2.0
	coordinatorCPU    = 0.25
	coordinatorGiB    = 0.5
	coordinatorPodCPU = 0.1
	ecsTokens         = 2
	reportInterval    = 30 * time.Second

	functionMetrics        = 1 // Failed; a function reports StalledSeconds only while it is stalled
	functionAlarms         = 4 // for these two, and two for a slot, whose metrics have no data while it is small
	healthMetrics          = 6 // of a coordinator; each has an alarm
	problemMetrics         = 4 // these have an alarm too, but no data in a healthy job without a slot
	metricsPerSlot         = 2 // of those
	invocationAlarmMetrics = 2
)

// Default returns an idle job with the modules' defaults, which watches a small folder as the
// examples do.
func Default() Job {
	return Job{
		PerCPU:     200_000,
		Interval:   time.Minute,
		MaxWorkers: 16,
		Files:      1000,
		NewFiles:   60,
		Watch:      10 * time.Second,
		Network:    Public,
		Relist:     time.Hour,
	}
}
