package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// BadObject is an object that is missing or damaged.
type BadObject struct {
	Key    string `json:"key"`
	Reason string `json:"reason"`
}

func (b BadObject) String() string { return b.Key + ": " + b.Reason }

// Values of BadObject.Reason.
const (
	isMissing  = "is missing"
	isCorrupt  = "is corrupt"
	isOutdated = "is an outdated copy"
)

func wrongSize(size, want int64) string { return fmt.Sprintf("has %d bytes, want %d", size, want) }

// DescribeBad names the first of one or more objects, and counts the rest.
func DescribeBad(bad []BadObject) string {
	if len(bad) == 1 {
		return bad[0].String()
	}
	return fmt.Sprintf("%s (and %d more)", bad[0], len(bad)-1)
}

// Unlimited is the budget of a Verifier that reads every byte.
const Unlimited = math.MaxInt64

// verifyChunk is the number of bytes that a Verifier reads with one request.
const verifyChunk = 4 << 20

// Verifier checks the objects of manifests. It reads a byte range only once, even if several
// manifests share it. A failed request is an error and never counts as damage, because a recovery
// would then discard intact state. A Verifier is not safe for concurrent use.
type Verifier struct {
	store   Store
	budget  int64 // bytes that may still be read
	skipped bool
	objects map[string]string // what is wrong with the whole object; "" if nothing
	spans   map[span]string   // the same for a byte range
}

// NewVerifier returns a Verifier that reads at most budget bytes. After that, it only checks that
// objects exist and have the right size.
func NewVerifier(store Store, budget int64) *Verifier {
	return &Verifier{store: store, budget: budget, objects: map[string]string{}, spans: map[span]string{}}
}

// Skipped reports whether some checksums were not verified for lack of budget.
func (v *Verifier) Skipped() bool { return v.skipped }

// Check returns the damaged objects that a manifest needs to resume, ordered by key. It ignores pins.
func (v *Verifier) Check(ctx context.Context, manifest *pb.Manifest) (bad []BadObject, err error) {
	objects := make(map[string]*pb.Object, len(manifest.Objects))
	for _, o := range manifest.Objects {
		objects[o.Key] = o
	}
	for _, s := range spansOf(manifest) {
		if len(bad) > 0 && bad[len(bad)-1].Key == s.key {
			continue // one damaged range is enough
		}
		reason, err := v.checkObject(ctx, objects[s.key])
		if reason == "" && err == nil {
			reason, err = v.checkSpan(ctx, objects[s.key], s)
		}
		if err != nil {
			return nil, fmt.Errorf("verify %s: %w", s.key, err)
		}
		if reason != "" {
			bad = append(bad, BadObject{s.key, reason})
		}
	}
	return bad, nil
}

// CheckPin is Check for the manifest of a written savepoint or retained checkpoint. The manifest is
// nil if the copy itself is damaged.
func (v *Verifier) CheckPin(ctx context.Context, pin *pb.Pin) (*pb.Manifest, []BadObject, error) {
	copied, err := v.store.ReadCopy(ctx, pin)
	if base.KindOf(err) == base.Corrupt {
		bad, err := v.store.describeUnreadable(ctx, v.store.Paths.Copy(pin))
		return nil, []BadObject{bad}, err
	}
	if err != nil {
		return nil, nil, err
	}
	bad, err := v.Check(ctx, copied)
	return copied, bad, err
}

// describeUnreadable returns what is wrong with a manifest whose read has failed with Corrupt.
func (s Store) describeUnreadable(ctx context.Context, key string) (BadObject, error) {
	_, _, err := s.Bucket.Stat(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return BadObject{key, isMissing}, nil
	}
	return BadObject{key, isCorrupt}, err
}

func (v *Verifier) checkObject(ctx context.Context, o *pb.Object) (reason string, err error) {
	key, want := o.Key, o.Size
	if reason, known := v.objects[key]; known || IsInline(o) {
		return reason, nil
	}
	switch size, _, err := v.store.Bucket.Stat(ctx, key); {
	case errors.Is(err, objstore.ErrNotFound):
		reason = isMissing
	case err != nil:
		return "", err
	case size != want:
		reason = wrongSize(size, want)
	}
	v.objects[key] = reason
	return reason, nil
}

func (v *Verifier) checkSpan(ctx context.Context, o *pb.Object, s span) (reason string, err error) {
	if reason, known := v.spans[s]; known {
		return reason, nil
	}
	if s.length > v.budget {
		v.skipped = true
		return "", nil
	}
	v.budget -= s.length
	crc := uint32(0)
	for at := int64(0); at < s.length; at += verifyChunk {
		b, err := GetRange(ctx, v.store.Bucket, o, s.off+at, min(verifyChunk, s.length-at))
		if errors.Is(err, objstore.ErrNotFound) { // a running job has just collected it
			return isMissing, nil
		}
		if err != nil {
			return "", err
		}
		crc = crc32.Update(crc, castagnoli, b)
	}
	if crc != s.crc {
		reason = fmt.Sprintf("checksum of bytes %d-%d is %08x, want %08x", s.off, s.off+s.length-1, crc, s.crc)
	}
	v.spans[s] = reason
	return reason, nil
}

// span is a byte range of an object, and its checksum.
type span struct {
	key         string
	off, length int64
	crc         uint32
}

// spansOf returns the manifest's distinct byte ranges by object and offset, excluding pins.
func spansOf(manifest *pb.Manifest) []span {
	var all []span
	add := func(object uint32, off, length int64, crc uint32) {
		all = append(all, span{manifest.Objects[object].Key, off, length, crc})
	}
	for r := range segments(manifest) {
		add(r.Object, r.Offset, r.Length, r.Crc)
	}
	for s := range Sections(manifest) {
		add(s.Object, s.Offset, s.Length, s.Crc)
	}
	slices.SortFunc(all, func(a, b span) int {
		return cmp.Or(
			cmp.Compare(a.key, b.key), cmp.Compare(a.off, b.off), cmp.Compare(a.length, b.length),
			cmp.Compare(a.crc, b.crc))
	})
	return slices.Compact(all)
}

// StillNeeded reads CURRENT, and drops the objects from bad that it no longer references. A running
// job may have collected them since they were checked, which is not damage. It modifies bad.
func (s Store) StillNeeded(ctx context.Context, bad []BadObject) ([]BadObject, error) {
	if len(bad) == 0 {
		return bad, nil
	}
	now, _, err := s.ReadBare(ctx)
	if err != nil {
		return nil, err
	}
	named := objectSet(now)
	for _, p := range now.Pins {
		if hasCopy(p) {
			named[s.Paths.Copy(p)] = true
		}
	}
	return slices.DeleteFunc(bad, func(b BadObject) bool { return !named[b.Key] }), nil
}

// KeepsObjects reports whether a manifest references all stored objects of an earlier one, so that
// garbage collection cannot have deleted any of them.
func KeepsObjects(manifest, earlier *pb.Manifest) bool {
	kept := objectSet(manifest)
	for _, o := range earlier.Objects {
		if !IsInline(o) && !kept[o.Key] {
			return false
		}
	}
	return true
}

// hasCopy reports whether the copy of a pin must exist.
func hasCopy(p *pb.Pin) bool { return p.Written && p.Kind != pb.PinKind_CLONE }

// ReadRange reads a byte range of an object that the latest manifest references. If the object is
// missing or truncated, the error is Corrupt.
func ReadRange(ctx context.Context, bucket objstore.Bucket, o *pb.Object, off, n int64) ([]byte, error) {
	b, err := GetRange(ctx, bucket, o, off, n)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, base.Damaged(err)
	}
	return b, ExplainShortRead(ctx, bucket, o.Key, off+n, err)
}

// ExplainShortRead returns a Corrupt error if a read has ended early because the object has fewer
// than size bytes, and otherwise err. A broken connection causes the same error, but is retried.
func ExplainShortRead(ctx context.Context, bucket objstore.Bucket, key string, size int64, err error) error {
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	if has, _, statErr := bucket.Stat(ctx, key); statErr == nil && has < size {
		return base.Damaged(fmt.Errorf("%s is truncated to %d bytes", key, has))
	}
	return err
}
