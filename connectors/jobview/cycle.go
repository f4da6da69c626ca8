package jobview

import (
	"context"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// address returns the Location of a source. The plan of a job thus tells which jobs it follows.
func (s Source) address() plan.ViewAddress {
	bucket, _, _ := strings.Cut(s.Bucket, "?")
	return plan.ViewAddress{Job: s.Job, View: s.View, Bucket: strings.TrimSuffix(bucket, "/")}
}

// followedBy returns the views that the committed plan of a job follows.
func followedBy(manifest *pb.Manifest) (followed []plan.ViewAddress) {
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return nil // reading the job's views reports it
	}
	for _, n := range p.Nodes {
		if a, ok := n.Follows(); ok {
			followed = append(followed, a)
		}
	}
	return followed
}

// refuseCycle fails if the producer follows the given job, perhaps through other jobs. It searches
// the buckets of both, and skips the jobs that it may not read.
func (s Source) refuseCycle(ctx context.Context, p *producer, follower string) error {
	search := &cycleSearch{follower: follower, seen: map[string]bool{}}
	search.buckets = map[string]objstore.Bucket{s.address().Bucket: p.bucket}
	search.home = p.bucket
	if s.Bucket != "" || s.Store != nil {
		home, release, err := Source{}.openBucket(ctx)
		if err != nil {
			return nil // a job without a bucket has no followers
		}
		defer release()
		search.home = home
	}
	search.buckets[Source{Bucket: bucketurl.HomeOf(ctx).URL}.address().Bucket] = search.home
	if path := search.from(ctx, p.bucket, p.view.Manifest()); path != nil {
		return invalid("jobs cannot follow each other in a cycle, but %s follows %s: compute these views in one job",
			follower, strings.Join(path, ", which follows "))
	}
	return nil
}

type cycleSearch struct {
	follower string
	home     objstore.Bucket            // of the follower
	buckets  map[string]objstore.Bucket // by plan.ViewAddress.Bucket
	seen     map[string]bool            // by run
}

// from returns the jobs on a path from a job to the follower, or nil.
func (c *cycleSearch) from(ctx context.Context, bucket objstore.Bucket, manifest *pb.Manifest) []string {
	if manifest == nil || c.seen[manifest.Run] {
		return nil
	}
	c.seen[manifest.Run] = true
	// A bucket has many spellings, and another bucket may have a job with the same name.
	if manifest.Job == c.follower && readJob(ctx, c.home, c.follower).GetRun() == manifest.Run {
		return []string{manifest.Job}
	}
	for _, a := range followedBy(manifest) {
		next := bucket
		if a.Bucket != "" {
			next = c.buckets[a.Bucket]
		}
		if path := c.from(ctx, next, readJob(ctx, next, a.Job)); path != nil {
			return slices.Insert(path, 0, manifest.Job)
		}
	}
	return nil
}

// readJob returns the manifest of a job, or nil if it cannot be read. The bucket may be nil.
func readJob(ctx context.Context, bucket objstore.Bucket, job string) *pb.Manifest {
	if bucket == nil {
		return nil
	}
	manifest, _, _ := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job)}.Read(ctx)
	return manifest
}
