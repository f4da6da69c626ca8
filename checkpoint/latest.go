package checkpoint

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// MaxLatestRows is the number of rows that a manifest keeps of each sink, for display.
const MaxLatestRows = 10

// maxLatestBytes limits these rows further, because every commit rewrites them.
const maxLatestBytes = 4 << 10

// AddLatest merges a sink's newer rows into a list, and evicts its oldest rows. The newest row is
// kept regardless of its size. AddLatest modifies the list, but none of the messages.
func AddLatest(list []*pb.LatestRows, newer *pb.LatestRows) []*pb.LatestRows {
	merged := &pb.LatestRows{Sink: newer.Sink, Names: newer.Names, Types: newer.Types, Rows: newer.Rows, AtUs: newer.AtUs}
	i := slices.IndexFunc(list, func(l *pb.LatestRows) bool { return l.Sink == newer.Sink })
	if i < 0 {
		i, list = len(list), append(list, nil)
	} else if old := list[i]; slices.Equal(old.Names, newer.Names) && slices.Equal(old.Types, newer.Types) {
		merged.Rows = slices.Concat(old.Rows, newer.Rows)
	}
	for len(merged.Rows) > MaxLatestRows || (len(merged.Rows) > 1 && proto.Size(merged) > maxLatestBytes) {
		merged.Rows = merged.Rows[1:]
	}
	list[i] = merged
	return list
}
