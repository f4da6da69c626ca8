package rewrite

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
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

// section uploads batches without selections, and releases them.
func (w *Rewriter) section(ctx context.Context, schema *arrow.Schema, batches []*batch.Batch) (*pb.Section, error) {
	s := &pb.Section{}
	for _, b := range batches {
		s.Rows += int64(b.N)
	}
	body, err := pack.Encode(nil, schema, batches)
	if err != nil {
		return nil, err
	}
	s.Length, s.Crc = int64(len(body)), pack.Checksum(body)
	s.Object, err = w.put(ctx, body)
	return s, err
}
