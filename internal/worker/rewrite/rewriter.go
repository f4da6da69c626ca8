package rewrite

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
)

// Rewriter edits the first manifest of a term. After an error, the manifest must be discarded.
type Rewriter struct {
	DryRun bool // read and convert, but upload nothing

	store    *checkpoint.Store
	manifest *pb.Manifest
}

// New returns a Rewriter that modifies manifest.
func New(store *checkpoint.Store, manifest *pb.Manifest) *Rewriter {
	return &Rewriter{store: store, manifest: manifest}
}

// put uploads a pack and returns its index in the manifest.
func (w *Rewriter) put(ctx context.Context, body []byte) (uint32, error) {
	i := checkpoint.AddPack(w.manifest, len(body), w.store.Clock.Random(8))
	if w.DryRun {
		return i, nil
	}
	return i, objstore.PutPieces(ctx, w.store.Bucket, w.manifest.Objects[i].Key, objstore.Pieces{body})
}

// records reads a section. The caller releases the records, which have no dictionaries.
func (w *Rewriter) records(ctx context.Context, s *pb.Section) ([]arrow.RecordBatch, error) {
	key := w.manifest.Objects[s.Object].Key
	b, err := w.store.Bucket.GetRange(ctx, key, s.Offset, s.Length)
	if err != nil {
		return nil, fmt.Errorf("read %s at %d: %w", key, s.Offset, err)
	}
	if got := pack.Checksum(b); got != s.Crc {
		return nil, base.WithKind(base.Corrupt,
			fmt.Errorf("read %s at %d: checksum %08x, want %08x", key, s.Offset, got, s.Crc))
	}
	recs, err := pack.Decode(b)
	if err != nil {
		return nil, err
	}
	return pack.WithoutDictionaries(recs)
}
