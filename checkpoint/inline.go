package checkpoint

import (
	"context"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// IsInline reports whether an object is a part of its manifest, and so not in the bucket.
func IsInline(o *pb.Object) bool { return len(o.Inline) > 0 }

// InlineBytes returns the total size of the inline objects of a manifest.
func InlineBytes(manifest *pb.Manifest) (n int64) {
	for _, o := range manifest.Objects {
		n += int64(len(o.Inline))
	}
	return n
}

// StoredObjects returns the objects of a manifest that are in the bucket.
func StoredObjects(manifest *pb.Manifest) []*pb.Object {
	return slices.DeleteFunc(slices.Clone(manifest.GetObjects()), IsInline)
}

// RangeReader is the part of objstore.Bucket that GetRange needs.
type RangeReader interface {
	GetRange(ctx context.Context, key string, off, n int64) ([]byte, error)
}

// GetRange returns n bytes at off of an object that a manifest lists. An inline object needs no
// request. The range must lie within the object, and the caller owns the result.
func GetRange(ctx context.Context, bucket RangeReader, o *pb.Object, off, n int64) ([]byte, error) {
	if !IsInline(o) {
		return bucket.GetRange(ctx, o.Key, off, n)
	}
	if off < 0 || n < 0 || off > o.Size-n {
		return nil, base.Damaged(fmt.Errorf("bytes %d to %d are outside of %s, which has %d", off, off+n, o.Key, o.Size))
	}
	return slices.Clone(o.Inline[off : off+n]), nil
}

// Pack is an object that must be in the bucket before the manifest that names it is committed.
type Pack struct {
	Key  string
	Body []byte
}

// MoveInline concatenates the inline objects of the next manifest for which moves holds to a new
// pack, and redirects their references and sections. The key must be as for the pack of a snapshot,
// and at least one object must move. The caller must pass the result to Store.WritePack, and must not
// have added a pin to the manifest, because that would not hold the pack.
func MoveInline(manifest *pb.Manifest, key string, moves func(*pb.Object) bool) *Pack {
	p, index := &Pack{Key: key}, uint32(len(manifest.Objects))
	places := make([]move, len(manifest.Objects))
	for i, o := range manifest.Objects {
		places[i].object = uint32(i)
		if IsInline(o) && moves(o) {
			places[i] = move{index, int64(len(p.Body))}
			p.Body = append(p.Body, o.Inline...)
		}
	}
	manifest.Objects = append(manifest.Objects, &pb.Object{Key: key, Size: int64(len(p.Body))})
	redirect(manifest, places)
	dropUnreferenced(manifest)
	return p
}

// WritePack stores a pack of the next manifest. It retries like Commit.
func (s Store) WritePack(ctx context.Context, manifest *pb.Manifest, p *Pack) error {
	if s.KeepPack != nil {
		s.KeepPack(p.Key, objstore.Pieces{p.Body})
	}
	return s.put(objstore.WithUniqueKeys(ctx), p.Key, p.Body, manifest)
}

// checkObject returns an error unless an object has a key, and a size that agrees with its bytes.
func checkObject(o *pb.Object) error {
	if o.Key == "" || o.Size < 0 || (IsInline(o) && o.Size != int64(len(o.Inline))) {
		return fmt.Errorf("object %q has an invalid key or size (%d bytes)", o.Key, o.Size)
	}
	return nil
}
