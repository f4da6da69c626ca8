package lane

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// failures collects the changes to the failing rows of a lane's changelogs. The failure of a row and
// that of its retraction cancel out here if both fall between the same two barriers. Otherwise they
// do when the coordinator has released them; see checkpoint/failures.go.
type failures struct {
	changes map[string]failure            // by encoded letter
	bytes   int64                         // added to the backlog since the last call of encode
	counts  map[string][]*pb.FailureCause // by node: the changes that encode has returned since the last barrier
}

// failure is the sum of the changes to one failure.
type failure struct {
	count        int64
	node, reason string
}

// failureOverhead estimates the memory of an element of failures.changes, without its letter.
const failureOverhead = 128

// add records the failure of a row, or of its retraction if sign is -1. It returns the bytes that this takes.
func (f *failures) add(l deadletter.Letter, sign int64) (bytes int64, err error) {
	line, err := l.AppendLine(nil)
	if err != nil {
		return 0, err
	}
	was, known := f.changes[string(line)]
	if was.count+sign == 0 {
		delete(f.changes, string(line))
		return 0, nil
	}
	if f.changes == nil {
		f.changes = map[string]failure{}
	}
	f.changes[string(line)] = failure{was.count + sign, l.Node, l.Reason}
	if !known {
		bytes = int64(len(line)) + failureOverhead
	}
	f.bytes += bytes
	return bytes, nil
}

// encode returns and resets the changes, with their number and their share of the backlog.
func (f *failures) encode() (changes deadletter.Changes, n, bytes int64) {
	if f.counts == nil {
		f.counts = map[string][]*pb.FailureCause{}
	}
	type nodeCause struct {
		node string
		hash uint32
	}
	causes := map[nodeCause]*pb.FailureCause{}
	for _, line := range slices.Sorted(maps.Keys(f.changes)) { // sorted, so that snapshots are deterministic
		x := f.changes[line]
		changes = changes.Add(x.count, line)
		key := nodeCause{x.node, checkpoint.CauseHash(x.reason)}
		if causes[key] == nil {
			causes[key] = &pb.FailureCause{Hash: key.hash}
			f.counts[x.node] = append(f.counts[x.node], causes[key])
		}
		c := causes[key]
		c.Rows += x.count
		if x.count > 0 && c.Reason == "" {
			c.Reason, c.Example = checkpoint.Excerpt(x.reason), checkpoint.Excerpt(describeRow(line))
		}
	}
	n, bytes = int64(len(f.changes)), f.bytes
	f.changes, f.bytes = nil, 0
	return changes, n, bytes
}

// describeRow returns the key and the columns of an encoded letter, for messages.
func describeRow(line string) string {
	l, _ := deadletter.Parse([]byte(line)) // the lane has just encoded it
	if len(l.Columns) == 0 {
		return l.Origin()
	}
	columns, _ := json.Marshal(l.Columns)
	return strings.TrimSpace(l.Origin() + " " + string(columns))
}

// take returns and resets the changes to the count of a node's failing rows.
func (f *failures) take(node string) []*pb.FailureCause {
	changes := f.counts[node]
	delete(f.counts, node)
	return checkpoint.SumFailures(changes)
}
