package lease

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// LockerOf returns the bucket's own Locker, or else one that uses leases and pings nobody.
func LockerOf(b objstore.Bucket, c clock.Clock) objstore.Locker {
	if locker := objstore.LockerOf(b); locker != nil {
		return locker
	}
	return &Locker{Bucket: b, Clock: c}
}

// Erase deletes the traces of elections below a prefix that ends in a slash, when the job has no other objects.
// A process that has become the leader meanwhile loses its lease.
func Erase(ctx context.Context, b objstore.Bucket, prefix string) error {
	err := errors.Join(b.Delete(ctx, prefix+"STANDBY"), b.Delete(ctx, prefix+"LEASE"))
	if pruner := objstore.PrunerOf(b); pruner != nil && err == nil {
		return pruner.Prune(ctx, prefix)
	}
	return err
}

// IsLease reports whether a Locker has written the body of an object.
func IsLease(body []byte) bool {
	var r record
	return json.Unmarshal(body, &r) == nil && r.Nonce != "" && !r.Since.IsZero()
}
