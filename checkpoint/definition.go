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

// cloneSharingPlan is a deep copy, apart from the encoded plan, which is large and immutable.
func cloneSharingPlan(manifest *pb.Manifest) *pb.Manifest {
	rest := shallow(manifest)
	rest.Plan = nil
	clone := proto.CloneOf(rest)
	clone.Plan = manifest.Plan
	return clone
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

// addDefinition is the inverse of Bare. It modifies the manifest, which then shares the larger parts
// of d, as a Draft does.
func addDefinition(manifest *pb.Manifest, d *pb.Definition) {
	for _, src := range manifest.Sources {
		src.Schema = d.Schemas[src.Name]
	}
	tables := slices.Clone(d.Tables)
	for _, flags := range manifest.Tables {
		if i := slices.IndexFunc(tables, func(t *pb.Table) bool { return t.Name == flags.Name }); i >= 0 {
			tables[i] = shallow(tables[i])
			tables[i].Complete, tables[i].Exclusive = flags.Complete, flags.Exclusive
		}
	}
	manifest.Plan, manifest.Tables, manifest.Described = d.Plan, tables, slices.Clone(d.Described)
	for _, r := range d.Results {
		manifest.Results = append(manifest.Results, proto.CloneOf(r))
	}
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
	byJob sync.Map // of *cachedDefinition
}

// cachedDefinition is a definition that is decoded at its first use.
type cachedDefinition struct {
	digest []byte
	decode func() (*pb.Definition, error)
}

// get returns the definition that a manifest names, or nil.
func (c *Cache) get(manifest *pb.Manifest) *cachedDefinition {
	if c == nil {
		return nil
	}
	found, _ := c.byJob.Load(manifest.Job)
	if d, ok := found.(*cachedDefinition); ok && bytes.Equal(d.digest, manifest.Definition.GetDigest()) {
		return d
	}
	return nil
}

// put remembers an encoded definition, and returns it as get would.
func (c *Cache) put(job string, body []byte) *cachedDefinition {
	cached := &cachedDefinition{digest: digestOf(body)}
	cached.decode = sync.OnceValues(func() (*pb.Definition, error) {
		d := new(pb.Definition)
		return d, proto.Unmarshal(body, d)
	})
	if c != nil {
		c.byJob.Store(job, cached)
	}
	return cached
}
