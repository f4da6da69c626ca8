package sim

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// faultyBucket injects lost and delayed requests into a job's bucket.
type faultyBucket struct {
	*mem.Bucket
	j *job
}

// Limits reports the bucket as private. No lease is needed then, and CURRENT alone decides which
// coordinator leads.
func (b faultyBucket) Limits() objstore.Limits {
	l := b.Bucket.Limits()
	l.Private = true
	return l
}

// PutIf may lose the request or the response, or delay the write.
func (b faultyBucket) PutIf(_ context.Context, key string, body []byte,
	expected objstore.Version) (objstore.Version, error) {
	j := b.j
	j.runOthers(1)
	f := j.commitDelivery(body)
	switch f {
	case lost:
		j.stats["commits refused or lost"]++
		return "", objstore.ErrAmbiguous
	case late:
		c := slices.Clone(body)
		j.late = append(j.late, func() {
			if _, err := j.apply(key, c, expected); err == nil {
				j.stats["applied late"]++
				j.tracef("a delayed commit takes effect")
			}
		})
		return "", objstore.ErrAmbiguous
	case conflict:
		j.stats["409"]++
		return "", objstore.ErrConflict
	}
	v, err := j.apply(key, body, expected)
	if err == nil && f == responseLost {
		j.stats["answers lost"]++
		return "", objstore.ErrAmbiguous
	}
	if err != nil {
		j.stats["412"]++
	}
	return v, err
}

// Get fails occasionally.
func (b faultyBucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	if b.j.outageUntil > b.j.step || b.j.fault(30) {
		return nil, "", objstore.ErrAmbiguous
	}
	b.j.runOthers(1)
	return b.Bucket.Get(ctx, key)
}

// Put fails occasionally, before or after the object is written. An abandoned or hedged request may also
// take effect much later, even after the object has been deleted.
func (b faultyBucket) Put(ctx context.Context, key string, body []byte) error {
	b.j.runOthers(1)
	f := b.j.putDelivery(key)
	if f == late || f == duplicated {
		c := slices.Clone(body)
		b.j.late = append(b.j.late, func() {
			_ = b.Bucket.Put(context.Background(), key, c) // mem.Bucket does not fail
			b.j.stats["puts applied late"]++
			b.j.tracef("a delayed write of %s takes effect", key)
		})
	}
	if f == lost || f == late {
		b.j.stats["puts refused or lost"]++
		return objstore.ErrAmbiguous
	}
	err := b.Bucket.Put(ctx, key, body)
	if err == nil && f == responseLost {
		return objstore.ErrAmbiguous
	}
	return err
}

// Delete deletes an object, and fails the history if the object is still needed.
func (b faultyBucket) Delete(_ context.Context, key string) error {
	b.j.del(key)
	return nil
}

// List interleaves with the steps of other actors.
func (b faultyBucket) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, prefix) {
			if b.j.intn(6) == 5 {
				b.j.runOthers(2)
			}
			if !yield(o, err) {
				return
			}
		}
	}
}

// del deletes an object. The history fails if the object belongs to another job, or if a committed
// manifest needs it.
func (j *job) del(key string) {
	if !strings.HasPrefix(key, j.paths.Prefix()) {
		j.fail("job %s deleted %s, which is not its own", j.id, key)
	}
	for _, x := range j.jobs {
		if x.current == nil {
			continue
		}
		for _, o := range x.current.Objects {
			if o.Key == key {
				j.fail("deleted %s, which CURRENT of %s names", key, x.id)
			}
		}
		if slices.Contains(x.current.Definition.GetKeys(), key) {
			j.fail("deleted %s, the definition of %s", key, x.id)
		}
		for _, p := range x.current.Pins {
			if p.Written && x.paths.Copy(p) == key {
				j.fail("deleted %s, the copy of a pin", key)
			}
		}
	}
	_ = j.bucket.Delete(context.Background(), key) // mem.Bucket does not fail
	j.stats["deletes"]++
}

// apply performs a conditional write. If it commits a manifest, the manifest is checked.
func (j *job) apply(key string, body []byte, expected objstore.Version) (objstore.Version, error) {
	v, err := j.bucket.PutIf(context.Background(), key, body, j.sameContent(key, expected))
	if err != nil || key != j.paths.Current() {
		return v, err
	}
	manifest, err := checkpoint.DecodeManifest(body)
	if err != nil {
		j.fail("committed manifest: %v", err)
		return v, nil
	}
	for _, key := range manifest.Definition.GetKeys() {
		if !j.exists(key) {
			j.fail("dangling: CURRENT names the definition %s, which is missing", key)
		}
	}
	old := j.current
	j.current = manifest
	if manifest.Ended && !(old != nil && old.Ended && old.Run == manifest.Run) {
		j.endedAt = j.step
	}
	j.stats["commits"]++
	j.tracef("committed %s: term %d, generation %d, epoch %d, floor %d, run %s; %d groups, %d outputs, %d pins, "+
		"ended %v, finished %v", j.id, manifest.Term, manifest.Generation, manifest.Epoch, manifest.Floor, manifest.Run,
		len(manifest.Groups), len(manifest.Outputs), len(manifest.Pins), manifest.Ended, manifest.FinishedUs != 0)
	j.history(old, manifest)
	j.audit(old, manifest)
	return v, nil
}

// orphans returns the job's packs, shuffle objects, definitions and manifest copies that the
// committed manifest does not reference.
func (j *job) orphans() (keys []string) {
	named := map[string]bool{}
	for _, o := range j.current.Objects {
		named[o.Key] = true
	}
	for _, p := range j.current.Pins {
		named[j.paths.Copy(p)] = true
	}
	for _, key := range j.current.Definition.GetKeys() {
		named[key] = true
	}
	for _, prefix := range j.collected() {
		for o := range j.bucket.List(context.Background(), prefix) {
			if !named[o.Key] {
				keys = append(keys, o.Key)
			}
		}
	}
	return keys
}

// collected returns the prefixes of the objects that garbage collection covers.
func (j *job) collected() []string {
	return []string{j.paths.Packs(), j.paths.Copies(), j.paths.Definitions()}
}

func (w *world) exists(key string) bool {
	_, _, err := w.bucket.Get(context.Background(), key)
	return err == nil
}
