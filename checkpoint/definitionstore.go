package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// LostPlanError is the cause of a Corrupt error if a manifest is intact, but no copy of its
// definition is. See Store.Supply.
type LostPlanError struct {
	Manifest *pb.Manifest // bare
	Bad      []BadObject  // the objects of the definition
}

func (e *LostPlanError) Error() string {
	return fmt.Sprintf("the plan of job %s is lost: %s", e.Manifest.Job, DescribeBad(e.Bad))
}

// storeDefinition writes the definition of a manifest that is about to be committed, and sets its
// reference, unless it still has the definition of its predecessor.
func (s Store) storeDefinition(ctx context.Context, manifest *pb.Manifest) error {
	if len(manifest.Plan) == 0 {
		return nil // it is bare, so its definition has not changed
	}
	body, err := encodeDefinition(manifest)
	if err != nil {
		return base.WithKind(base.Internal, err)
	}
	if names(manifest.Definition, body) {
		return nil
	}
	// Even a definition that the job has had before gets new keys. A frozen coordinator may be about
	// to delete the old ones.
	ref := &pb.DefinitionRef{Size: int64(len(body)), Digest: digestOf(body)}
	ref.Keys = s.Paths.Definition(manifest.Term, manifest.Floor, s.Clock.Random(8))
	// Concurrent writes would save one trip for each edit, but the simulation runs this code, and must stay
	// deterministic.
	for _, key := range ref.Keys {
		if err := s.put(ctx, key, body, manifest); err != nil {
			return err
		}
	}
	manifest.Definition = ref
	s.Cache.put(manifest.Job, body)
	return nil
}

// complete adds its definition to a bare manifest. If that is lost, the error is Corrupt, and wraps a
// LostPlanError.
func (s Store) complete(ctx context.Context, manifest *pb.Manifest) error {
	if manifest.Definition == nil {
		return nil
	}
	cached := s.Cache.get(manifest)
	if cached == nil {
		body, err := s.findDefinition(ctx, manifest)
		if err != nil {
			return err
		}
		cached = s.Cache.put(manifest.Job, body)
	}
	d, err := cached.decode()
	if err != nil {
		return base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of job %s: %w", manifest.Job, err))
	}
	addDefinition(manifest, d)
	return nil
}

// findDefinition returns the first intact copy of the definition that a manifest names.
func (s Store) findDefinition(ctx context.Context, manifest *pb.Manifest) ([]byte, error) {
	lost := &LostPlanError{Manifest: manifest}
	for _, key := range manifest.Definition.Keys {
		body, reason, err := s.readDefinition(ctx, manifest.Definition, key)
		if reason == "" {
			return body, err
		}
		lost.Bad = append(lost.Bad, BadObject{key, reason})
	}
	// A rule that expires old objects deletes both at once, but retained checkpoints are younger.
	for _, p := range slices.Backward(manifest.Pins) {
		if !hasCopy(p) {
			continue
		}
		copied, err := s.readIfIntact(ctx, s.Paths.Copy(p))
		if err != nil {
			return nil, err
		}
		if copied == nil {
			continue
		}
		if body, err := encodeDefinition(copied); err == nil && names(manifest.Definition, body) {
			return body, nil
		}
	}
	return nil, base.Damaged(lost)
}

// readDefinition returns one object of a definition, or the reason that it is damaged.
func (s Store) readDefinition(ctx context.Context, ref *pb.DefinitionRef, key string) (
	body []byte, reason string, err error) {
	switch body, _, err = s.Bucket.Get(ctx, key); {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, isMissing, nil
	case err != nil:
		return nil, "", fmt.Errorf("read %s: %w", key, err)
	case !names(ref, body):
		return nil, isCorrupt, nil
	}
	return body, "", nil
}

// CheckDefinition reads all objects of a manifest's definition, and returns the damaged ones.
func (s Store) CheckDefinition(ctx context.Context, manifest *pb.Manifest) (bad []BadObject, err error) {
	for _, key := range manifest.Definition.GetKeys() {
		_, reason, err := s.readDefinition(ctx, manifest.Definition, key)
		if err != nil {
			return nil, err
		}
		if reason != "" {
			bad = append(bad, BadObject{key, reason})
		}
	}
	return bad, nil
}

// Supply offers the definition of candidate, the first manifest of a new run, in place of a lost one.
// It reports whether they are the same, byte for byte. If so, the store can read its manifest again.
// The store must have a Cache. Supply writes nothing; see RepairDefinition.
func (s Store) Supply(lost *LostPlanError, candidate *pb.Manifest) bool {
	body, err := encodeDefinition(candidate)
	if err != nil || !names(lost.Manifest.Definition, body) {
		return false
	}
	s.Cache.put(lost.Manifest.Job, body)
	return true
}

// RepairDefinition writes those objects in bad again that hold the definition of a committed
// manifest. It returns the objects that are still damaged, also after an error. They get the bytes
// that they had, so a repair cannot harm a successor: at worst it leaves garbage.
func (s Store) RepairDefinition(ctx context.Context, manifest *pb.Manifest, bad []BadObject) ([]BadObject, error) {
	isDefinition := func(b BadObject) bool { return slices.Contains(manifest.Definition.GetKeys(), b.Key) }
	if !slices.ContainsFunc(bad, isDefinition) {
		return bad, nil
	}
	body, err := encodeDefinition(manifest)
	if err != nil || !names(manifest.Definition, body) { // an invocation has yet to commit its changes
		return bad, err
	}
	for _, b := range bad {
		if !isDefinition(b) {
			continue
		}
		if err := s.Bucket.Put(ctx, b.Key, body); err != nil {
			return bad, fmt.Errorf("write %s: %w", b.Key, err)
		}
	}
	return slices.DeleteFunc(slices.Clone(bad), isDefinition), nil
}
