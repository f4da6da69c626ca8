package checkpoint

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// WriteCopy stores a copy of the committed manifest that added pin. It retries like Commit.
func (s Store) WriteCopy(ctx context.Context, manifest *pb.Manifest, pin *pb.Pin) error {
	key := s.Paths.Copy(pin)
	b, err := EncodeManifest(manifest)
	if err != nil {
		return base.WithKind(base.Internal, err)
	}
	c := commit{Store: s, body: manifest, began: s.Clock.Now()}
	for {
		err := s.Bucket.Put(ctx, key, b)
		if err == nil {
			return nil
		}
		if err := c.wait(ctx, err); err != nil {
			return fmt.Errorf("write %s: %w", key, err)
		}
	}
}

// ReadCopy returns a pinned manifest. A missing or mismatched copy is a Corrupt error.
func (s Store) ReadCopy(ctx context.Context, pin *pb.Pin) (*pb.Manifest, error) {
	key := s.Paths.Copy(pin)
	b, _, err := s.Bucket.Get(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf(
			"%s is missing, although the job's manifest lists it as written", key))
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	manifest, err := DecodeManifest(b)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	if p := PinOf(manifest, pin.Id); manifest.Job != s.Paths.Job() || p == nil || p.Term != pin.Term ||
		p.Epoch != pin.Epoch {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("%s holds the copy of another manifest", key))
	}
	return manifest, nil
}

// SweepCopies deletes orphaned manifest copies and returns their number.
//
// It calls committed for the latest manifest only after listing. A pin is committed before its copy
// is written, so a listed copy without a pin is garbage.
func (s Store) SweepCopies(ctx context.Context, committed func() *pb.Manifest) (int, error) {
	var keys []string
	for o, err := range s.Bucket.List(ctx, s.Paths.Copies()) {
		if err != nil {
			return 0, fmt.Errorf("list copies of %s: %w", s.Paths.Job(), err)
		}
		keys = append(keys, o.Key)
	}
	n := 0
	for _, k := range Collectable(committed(), keys) {
		if err := s.Bucket.Delete(ctx, k); err != nil {
			return n, fmt.Errorf("delete %s: %w", k, err)
		}
		n++
	}
	return n, nil
}
