// Package cost estimates a job's monthly cost on AWS, excluding sources, sinks and cross-region
// traffic. docs/cost.md explains the model.
package cost

import (
	"fmt"
	"math"
	"time"
)

// Bucket requests per Lambda invocation, as verified by run.TestRequestsOfInvocations.
const (
	InvocationReads  = 2 // the manifest and the state
	InvocationWrites = 3 // the pack, the manifest, and the manifest again after publishing
	IdleReads        = 1 // the manifest
)

// List prices in dollars for us-east-1 on 17 December 2026, unless marked as unverified.
const (
	writeRequest = 0.005 / 1000  // S3: PUT, COPY, POST, LIST
	readRequest  = 0.0004 / 1000 // S3: GET

	lambdaSecond = 0.0000133334 * lambdaMemory // per vCPU-second on Arm
	lambdaMemory = 1769.0 / 1024               // GB of memory that come with one vCPU
	lambdaCall   = 0.20 / 1e6                  // unverified

	fargateCPU    = 0.03238 // per vCPU-hour on Arm
	fargateMemory = 0.00356 // per GB-hour on Arm
	spot          = 0.31    // Spot price as a fraction of the on-demand price

	nodeCPU     = 0.0363 // per vCPU-hour with 2 GB on c7g; unverified
	clusterHour = 0.10   // EKS control plane; unverified
)

const (
	month = 730 * time.Hour
	// invocationStart is the duration of an invocation without input.
	invocationStart = 250 * time.Millisecond
	// targetUtilization matches the target in package scaling.
	targetUtilization = 0.75
	// lambdaMaxCPUs is the vCPU count of the largest function.
	lambdaMaxCPUs = 6
)

// Job describes the load of a job.
type Job struct {
	Rate       float64       // events per second
	PerCPU     float64       // events per second per vCPU
	Interval   time.Duration // time between Lambda invocations
	Checkpoint time.Duration // checkpoint interval of a cluster
}

// Item is a line item of an estimate.
type Item struct {
	Name    string  `json:"name"`
	Dollars float64 `json:"dollars"` // per month
}

// Total returns the sum of the items in dollars per month.
func Total(items []Item) (sum float64) {
	for _, i := range items {
		sum += i.Dollars
	}
	return sum
}

// Lambda returns the cost on Lambda, or an error if a single function cannot keep up.
func (j Job) Lambda() ([]Item, error) {
	invocations := month.Seconds() / j.Interval.Seconds()
	busy := j.Rate * j.Interval.Seconds() / j.PerCPU // CPU seconds per invocation
	if busy > lambdaMaxCPUs*j.Interval.Seconds()*targetUtilization {
		return nil, fmt.Errorf("%.0f events per second are too many for a function, which has at most %d vCPUs",
			j.Rate, lambdaMaxCPUs)
	}
	requests := invocations * (InvocationReads*readRequest + InvocationWrites*writeRequest)
	if j.Rate == 0 {
		requests = invocations * IdleReads * readRequest
	}
	return []Item{
		{"Lambda: CPU time", invocations * (busy + invocationStart.Seconds()) * lambdaSecond},
		{"Lambda: invocations", invocations * lambdaCall},
		{"S3: requests for state", requests},
	}, nil
}

// workers returns the number of single-vCPU workers needed.
func (j Job) workers() float64 { return max(1, math.Ceil(j.Rate/j.PerCPU/targetUtilization)) }

// checkpoints returns a cluster's request cost: per checkpoint, one PUT for each worker and one for
// the manifest. An idle job takes no checkpoints.
func (j Job) checkpoints() Item {
	if j.Rate == 0 {
		return Item{"S3: requests for state", 0}
	}
	n := month.Seconds() / j.Checkpoint.Seconds()
	return Item{"S3: requests for state", n * (j.workers() + 1) * writeRequest}
}

// ECS returns the cost of terraform/modules/ecs: two coordinators on Fargate, and workers on
// Fargate Spot.
func (j Job) ECS() []Item {
	hours := month.Hours()
	return []Item{
		{"Fargate: two coordinators", 2 * hours * (0.25*fargateCPU + 0.5*fargateMemory)},
		{fmt.Sprintf("Fargate Spot: %.0f workers", j.workers()),
			j.workers() * hours * (fargateCPU + 2*fargateMemory) * spot},
		j.checkpoints(),
	}
}

// Kubernetes returns the cost of the same processes on EKS, including the control plane.
func (j Job) Kubernetes() []Item {
	hours := month.Hours()
	return []Item{
		{"EKS: the cluster, which other programs may share", hours * clusterHour},
		{fmt.Sprintf("EC2: two coordinators and %.0f workers", j.workers()), (0.5 + j.workers()) * hours * nodeCPU},
		j.checkpoints(),
	}
}
