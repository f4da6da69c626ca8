package coord

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// minExcess keeps sampling errors from marking a key that has exactly a fair share.
const minExcess = 1.1

// HotKey is a key that has more of a stage's rows than a worker's fair share.
type HotKey struct {
	Stage     uint32
	Text      string  // user data: never log it
	Share     float64 // of the rows that the stage receives, after pre-aggregation
	FairShare float64
	Group     uint32 // its owner
}

// hotKeys merges the key samples of all workers. The hottest keys of a stage come first.
func (m *Machine) hotKeys() (all []HotKey) {
	for _, st := range m.manifest.Stages {
		rows, keys := 0.0, map[uint64]HotKey{}
		for _, w := range m.members {
			for _, s := range w.observed.load.GetKeySamples() {
				if !w.assigned || s.Stage != st.Id {
					continue
				}
				rows += s.Rows
				for _, k := range s.Keys {
					keys[k.Hash] = HotKey{Stage: st.Id, Text: k.Text, Share: keys[k.Hash].Share + k.Share*s.Rows}
				}
			}
		}
		for hash, k := range keys {
			k.Share, k.FairShare = k.Share/rows, 1/float64(len(checkpoint.GroupsIn(m.manifest, st.Id)))
			if k.Share > minExcess*k.FairShare {
				i := slices.IndexFunc(st.Partitions, func(p *pb.Partition) bool { return hash>>32 < p.Hi })
				k.Group = st.Partitions[i].Group
				all = append(all, k)
			}
		}
	}
	slices.SortFunc(all, func(a, b HotKey) int {
		return cmp.Or(cmp.Compare(a.Stage, b.Stage), cmp.Compare(b.Share, a.Share), cmp.Compare(a.Text, b.Text))
	})
	return all
}

// DescribeHotKeys returns a sentence for each of the first few hot keys. The sentences contain user
// data.
func (s Status) DescribeHotKeys() (out []string) {
	var found []string
	for _, k := range s.HotKeys {
		found = append(found, fmt.Sprintf(
			"key %s has %s of the rows of stage %d, all at %s; a worker's fair share is %s",
			cmp.Or(k.Text, "(none)"), percent(k.Share), k.Stage, checkpoint.GroupOf(s.Manifest, k.Group).GetWorker(),
			percent(k.FairShare)))
	}
	addFindings(&out, found)
	return out
}
