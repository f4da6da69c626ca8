// Package cost estimates what a job costs a month on AWS, without its input, its output and traffic between
// regions. docs/cost.md explains the model.
package cost

import (
	"fmt"
	"math"
	"time"
)

// Requests of an invocation to the bucket of its job. run.TestRequestsOfInvocations holds them.
const (
	InvocationReads  = 2 // the root and the state
	InvocationWrites = 3 // the rows, the root, and the root again when the output is published
	IdleReads        = 1 // the root
)

// Prices in dollars, as listed for us-east-1 on 17 December 2026. Those marked "from memory" were not looked up.
const (
	writeRequest = 0.005 / 1000  // S3: PUT, COPY, POST, LIST
	readRequest  = 0.0004 / 1000 // S3: GET

	lambdaSecond = 0.0000133334 * lambdaMemory // of one processor, on Arm
	lambdaMemory = 1769.0 / 1024               // GB with which a function has a processor
	lambdaCall   = 0.20 / 1e6                  // from memory

	fargateProcessor = 0.03238 // an hour, on Arm
	fargateMemory    = 0.00356 // a GB for an hour, on Arm
	spot             = 0.31    // price of spare capacity compared with the full one

	nodeProcessor = 0.0363 // an hour of a processor with 2 GB on a c7g node, from memory
	clusterHour   = 0.10   // an EKS cluster, from memory
)

const (
	month = 730 * time.Hour
	// invocationStart is the time that an invocation takes without any input.
	invocationStart = 250 * time.Millisecond
	// most is the share of its time for which a worker is meant to be busy, as in package scaling.
	most = 0.75
	// lambdaProcessors is the highest number of processors that a function can have.
	lambdaProcessors = 6
)

// Job describes the load of a job.
type Job struct {
	Rate       float64       // events per second
	PerCPU     float64       // events that one processor handles per second
	Interval   time.Duration // between the starts of two invocations, on Lambda
	Checkpoint time.Duration // between two checkpoints of a cluster
}

// Item is a part of the costs.
type Item struct {
	Name    string  `json:"name"`
	Dollars float64 `json:"dollars"` // a month
}

// Total adds up items.
func Total(items []Item) (sum float64) {
	for _, i := range items {
		sum += i.Dollars
	}
	return sum
}

// Lambda returns the costs of a job that runs on Lambda. It returns an error if invocations cannot keep up.
func (j Job) Lambda() ([]Item, error) {
	invocations := month.Seconds() / j.Interval.Seconds()
	busy := j.Rate * j.Interval.Seconds() / j.PerCPU // seconds of one processor for each invocation
	if busy > lambdaProcessors*j.Interval.Seconds()*most {
		return nil, fmt.Errorf("%.0f events per second are too many for a function, which has at most %d processors",
			j.Rate, lambdaProcessors)
	}
	requests := invocations * (InvocationReads*readRequest + InvocationWrites*writeRequest)
	if j.Rate == 0 {
		requests = invocations * IdleReads * readRequest
	}
	return []Item{
		{"Lambda: processor time", invocations * (busy + invocationStart.Seconds()) * lambdaSecond},
		{"Lambda: invocations", invocations * lambdaCall},
		{"S3: requests for state", requests},
	}, nil
}

// workers returns the number of workers with one processor each.
func (j Job) workers() float64 { return max(1, math.Ceil(j.Rate/j.PerCPU/most)) }

// checkpoints returns the costs of the requests of a cluster. Without input it sends none.
func (j Job) checkpoints() Item {
	if j.Rate == 0 {
		return Item{"S3: requests for state", 0}
	}
	n := month.Seconds() / j.Checkpoint.Seconds()
	return Item{"S3: requests for state", n * (j.workers() + 1) * writeRequest}
}

// ECS returns the costs of the module terraform/modules/ecs: two coordinators on Fargate, and workers on spare
// capacity.
func (j Job) ECS() []Item {
	hours := month.Hours()
	return []Item{
		{"Fargate: two coordinators", 2 * hours * (0.25*fargateProcessor + 0.5*fargateMemory)},
		{fmt.Sprintf("Fargate Spot: %.0f workers", j.workers()), j.workers() * hours * (fargateProcessor + 2*fargateMemory) * spot},
		j.checkpoints(),
	}
}

// Kubernetes returns the costs of the same processes on the nodes of an EKS cluster, and those of the cluster.
func (j Job) Kubernetes() []Item {
	hours := month.Hours()
	return []Item{
		{"EKS: the cluster, which other programs may share", hours * clusterHour},
		{fmt.Sprintf("EC2: two coordinators and %.0f workers", j.workers()), (0.5 + j.workers()) * hours * nodeProcessor},
		j.checkpoints(),
	}
}
