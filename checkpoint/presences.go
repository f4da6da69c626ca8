package checkpoint

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// MergePresences merges more into all, which is sorted by column and table. It does not retain more.
func MergePresences(all []*pb.ColumnPresence, more ...*pb.ColumnPresence) []*pb.ColumnPresence {
	for _, s := range more {
		i, found := slices.BinarySearchFunc(all, s, func(a, b *pb.ColumnPresence) int {
			return cmp.Or(cmp.Compare(a.Column, b.Column), cmp.Compare(a.Table, b.Table))
		})
		if !found {
			all = slices.Insert(all, i, proto.CloneOf(s))
			continue
		}
		all[i].FirstWithMs = min(all[i].FirstWithMs, s.FirstWithMs)
		all[i].LastWithoutMs = max(all[i].LastWithoutMs, s.LastWithoutMs)
	}
	return all
}

// VanishedColumn returns the name of a source whose change events have lost a column, and an error as
// from connectors.Changed. The error is nil if there is no such source.
func VanishedColumn(manifest *pb.Manifest) (source string, err error) {
	for _, src := range manifest.Sources {
		for _, s := range src.Presences {
			seen := connectors.ColumnPresence{Column: s.Column, FirstWith: s.FirstWithMs, LastWithout: s.LastWithoutMs}
			if err := seen.Check(); err != nil {
				return src.Name, err
			}
		}
	}
	return "", nil
}

// mergeSchemas adds schemas to all, which is sorted by name. A lane has accepted each new digest.
func mergeSchemas(all, more []*pb.SchemaUse) []*pb.SchemaUse {
	for _, s := range more {
		i, found := slices.BinarySearchFunc(all, s, func(a, b *pb.SchemaUse) int { return cmp.Compare(a.Name, b.Name) })
		if found {
			all[i] = proto.CloneOf(s)
		} else {
			all = slices.Insert(all, i, proto.CloneOf(s))
		}
	}
	return all
}
