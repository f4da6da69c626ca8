package cost

import "github.com/dustin/go-humanize/english"

const (
	// queryReads is the assumed number of requests of a query of a small view: the manifest, the
	// job's failures, and the segments that have changed.
	queryReads = 5
	// pollsPerSecond is how often a server reads the manifest of a job that has subscribers.
	pollsPerSecond = 4
	// busyReads is the number of requests per second of a busy server, whose queries share its polls
	// and its cache. It was measured with sabot-bench app --reads.
	busyReads = 6
)

// Servers describes the SQL servers of a bucket. The zero value is none.
type Servers struct {
	Count      float64
	Queries    float64 // per second, of all servers
	Subscribed bool    // whether each server always has a subscriber of the job
	Fresh      bool    // whether each query asks the job for a checkpoint
}

// refreshes returns the number of fresh reads per month.
func (s Servers) refreshes() float64 {
	if s.Fresh {
		return s.Queries * month.Seconds()
	}
	return 0
}

// sqlOnECS returns the cost of terraform/modules/ecs-sql, which also serves jobs on Lambda.
func (j Job) sqlOnECS() []Item {
	s := j.Servers
	if s.Count == 0 {
		return nil
	}
	hour := serverCPU*fargateCPU + serverGiB*fargateMemory
	return []Item{
		{"Fargate: " + s.name(), s.Count * hour * month.Hours()},
		{"Route 53 and Secrets Manager: SQL server", discovery(s.Count).Dollars + serverSecrets*secretMonth},
		s.requests(),
	}
}

// onKubernetes returns the cost of the servers of the Helm chart.
func (s Servers) onKubernetes() []Item {
	return []Item{{"EC2: " + s.name(), s.Count * serverPodCPU * nodeCPU * month.Hours()}, s.requests()}
}

func (s Servers) name() string { return english.Plural(int(s.Count), "SQL server", "") }

func (s Servers) requests() Item {
	reads := s.Queries * queryReads
	if s.Subscribed {
		reads += s.Count * pollsPerSecond
	}
	if !s.Fresh {
		reads = min(reads, max(1, s.Count)*busyReads)
	}
	return Item{"S3: requests of the SQL server", reads * month.Seconds() * readRequest}
}
