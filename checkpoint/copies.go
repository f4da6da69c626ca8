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
// The copy includes its definition, so the pin need not keep that.
func (s Store) WriteCopy(ctx context.Context, manifest *pb.Manifest, pin *pb.Pin) error {
	whole := shallow(manifest)
	whole.Definition = nil
	return s.write(ctx, s.Paths.Copy(pin), whole)
}

func (s Store) write(ctx context.Context, key string, manifest *pb.Manifest) error {
	b, err := EncodeManifest(withoutHistory(manifest))
	if err != nil {
		return base.WithKind(base.Internal, err)
	}
	return s.put(ctx, key, b, manifest)
}

// put writes an object that belongs to a manifest. It retries like Commit.
func (s Store) put(ctx context.Context, key string, b []byte, manifest *pb.Manifest) error {
	c := commit{Store: s, body: manifest, began: s.Clock.Now()}
	for {
		err := s.Bucket.Put(ctx, key, b)
		if err == nil {
			return nil
		}
		if base.KindOf(err) == base.Invalid {
			return fmt.Errorf("write %s: %w", key, err)
		}
		if err := c.wait(ctx, err); err != nil {
			return fmt.Errorf("write %s: %w", key, err)
		}
	}
}

// ReadCopy returns a pinned manifest. A missing or mismatched copy is a Corrupt error.
func (s Store) ReadCopy(ctx context.Context, pin *pb.Pin) (*pb.Manifest, error) {
	key := s.Paths.Copy(pin)
	manifest, _, err := s.read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, base.Damaged(fmt.Errorf("%s is missing, although the job's manifest lists it as written", key))
	}
	if err != nil {
		return nil, err
	}
	if p := PinOf(manifest, pin.Id); p == nil || p.Term != pin.Term || p.Epoch != pin.Epoch {
		return nil, base.Damaged(fmt.Errorf("%s holds the copy of another manifest", key))
	}
	return manifest, nil
}
