package checkpoint

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Bare returns a committed manifest as CURRENT and BACKUP store it: without the fields that its
// definition has. The result aliases the manifest, so neither may be modified.
func Bare(manifest *pb.Manifest) *pb.Manifest {
	if manifest.Definition == nil {
		return manifest
	}
	bare := shallow(manifest)
	bare.Plan, bare.Tables, bare.Described, bare.Sources = nil, nil, nil, nil
	bare.Results = slices.DeleteFunc(slices.Clone(manifest.Results), followsFromPlan)
	for _, src := range manifest.Sources {
		src = shallow(src)
		src.Schema = nil
		bare.Sources = append(bare.Sources, src)
	}
	// These fields depend on what the run has found in its destinations. Without them, a program can
	// arrive at the same definition again.
	for _, t := range manifest.Tables {
		if t.Complete || t.Exclusive {
			flags := &pb.Table{Name: t.Name, Kind: t.Kind, Complete: t.Complete, Exclusive: t.Exclusive}
			bare.Tables = append(bare.Tables, flags)
		}
	}
	return bare
}

// followsFromPlan reports whether the definition stores a record. A mirror may have thousands of
// tables, so a commit writes only the records of those that have had an error.
func followsFromPlan(r *pb.Result) bool { return r.Mirror != "" && r.Failures == 0 }

// encodeDefinition returns the body of the objects that hold what Bare removes.
func encodeDefinition(manifest *pb.Manifest) ([]byte, error) {
	d := &pb.Definition{Plan: manifest.Plan, Described: manifest.Described, Schemas: map[string][]byte{}}
	for _, src := range manifest.Sources {
		d.Schemas[src.Name] = src.Schema
	}
	for _, t := range manifest.Tables {
		t = shallow(t)
		t.Complete, t.Exclusive = false, false
		d.Tables = append(d.Tables, t)
	}
	for _, r := range manifest.Results {
		if followsFromPlan(r) {
			d.Results = append(d.Results, r)
		}
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(d)
	if err != nil {
		return nil, fmt.Errorf("encode the plan: %w", err)
	}
	return body, nil
}

// addDefinition is the inverse of Bare. It modifies the manifest.
func addDefinition(manifest *pb.Manifest, body []byte) error {
	var d pb.Definition
	if err := proto.Unmarshal(body, &d); err != nil {
		return fmt.Errorf("decode the plan of job %s: %w", manifest.Job, err)
	}
	for _, src := range manifest.Sources {
		src.Schema = d.Schemas[src.Name]
	}
	for _, flags := range manifest.Tables {
		if t := find(d.Tables, func(t *pb.Table) bool { return t.Name == flags.Name }); t != nil {
			t.Complete, t.Exclusive = flags.Complete, flags.Exclusive
		}
	}
	manifest.Plan, manifest.Tables, manifest.Described = d.Plan, d.Tables, d.Described
	manifest.Results = append(manifest.Results, d.Results...)
	return nil
}

func digestOf(body []byte) []byte {
	sum := xxh3.Hash128(body).Bytes()
	return sum[:]
}

// names reports whether ref, which may be nil, is a reference to the encoded definition.
func names(ref *pb.DefinitionRef, body []byte) bool {
	return ref.GetSize() == int64(len(body)) && bytes.Equal(ref.GetDigest(), digestOf(body))
}

// Cache remembers the last definition of each job, so that reading a manifest takes one request
// unless the job has changed. Stores of any job and bucket may share it. It is safe for concurrent
// use. The zero value is empty, and a nil Cache remembers nothing.
type Cache struct {
	byJob sync.Map // of encoded definitions
}

// get returns the encoded definition that a manifest names, or nil.
func (c *Cache) get(manifest *pb.Manifest) []byte {
	if c == nil {
		return nil
	}
	if body, ok := c.byJob.Load(manifest.Job); ok && names(manifest.Definition, body.([]byte)) {
		return body.([]byte)
	}
	return nil
}

func (c *Cache) put(job string, body []byte) {
	if c != nil {
		c.byJob.Store(job, body)
	}
}
