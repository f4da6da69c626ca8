package gcs

import (
	"context"
	"fmt"
	"time"

	"cloud.google.com/go/storage"

	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/internal/httpstore"
)

// Settings implements objstore.Inspector.
func (b *Bucket) Settings(ctx context.Context) (objstore.Settings, error) {
	s := objstore.Settings{Bucket: "GCS bucket " + b.name, Prefix: b.Prefix()}
	err := httpstore.Do(ctx, b.Bucket, "read the bucket's settings", func(ctx context.Context) error {
		attrs, err := b.handle.Attrs(ctx)
		if err != nil {
			return err
		}
		s.Rules, s.Versions = nil, attrs.VersioningEnabled
		for i, r := range attrs.Lifecycle.Rules {
			s.Rules = append(s.Rules, rulesOf(i, r)...)
		}
		if p := attrs.SoftDeletePolicy; p != nil && p.RetentionDuration > 0 {
			s.SoftDelete = objstore.Days(int64(p.RetentionDuration.Hours() / 24))
		}
		return nil
	})
	return s, err
}

// rulesOf converts a lifecycle rule to one Rule per prefix. GCS rules have no names, so they are
// numbered from 1. Suffix rules are ignored, because Sabot's objects have no suffix.
func rulesOf(i int, r storage.LifecycleRule) (out []objstore.Rule) {
	c := r.Condition
	if r.Action.Type != storage.DeleteAction || len(c.MatchesSuffix) > 0 {
		return nil
	}
	old := c.Liveness == storage.Archived || c.DaysSinceNoncurrentTime > 0 || c.NumNewerVersions > 0 ||
		!c.NoncurrentTimeBefore.IsZero()
	after := objstore.Days(c.AgeInDays)
	if !c.CreatedBefore.IsZero() {
		after = c.CreatedBefore.Format(time.DateOnly)
	}
	prefixes := c.MatchesPrefix
	if len(prefixes) == 0 {
		prefixes = []string{""}
	}
	for _, p := range prefixes {
		out = append(out, objstore.Rule{Name: fmt.Sprint("number ", i+1), Prefix: p, Old: old, After: after})
	}
	return out
}
