package coord

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
)

const (
	// saturated is the utilization from which a lane limits the job.
	saturated = 0.8
	// dominant is the fraction of a lane's work that one key or split must cause to be its limit.
	// Moving the rest elsewhere would then gain a third at most.
	dominant = 0.75
	// minExcess keeps sampling errors from marking a key that has exactly a fair share.
	minExcess = 1.1
)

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

// bottleneck reports whether each saturated lane works mostly for one key or one split, which no
// other worker can share. If any saturated lane has work that could move, more workers would still
// help.
func (m *Machine) bottleneck(hot []HotKey) (found scaling.Bottleneck) {
	for _, w := range m.members {
		for stage, x := range w.observed.work {
			if !w.assigned || x.peak < saturated*w.observed.reports {
				continue
			}
			kind, rows := scaling.HotKey, m.rowsOfHottestKey(w, stage, hot)
			if stage == 0 {
				kind, rows = scaling.SingleSplit, m.rowsOfBusiestSplit(w)
			}
			if x.rows == 0 || min(1, rows/x.rows)*x.busy < dominant*x.peak {
				return scaling.NoBottleneck
			}
			found = max(found, kind)
		}
	}
	return found
}

// rowsOfHottestKey returns how many of a worker's recent rows in a stage have its hottest key.
func (m *Machine) rowsOfHottestKey(w *member, stage uint32, hot []HotKey) (rows float64) {
	i := slices.IndexFunc(hot, func(k HotKey) bool { return k.Stage == stage && k.Group == w.group })
	for _, x := range m.members {
		if i >= 0 && x.assigned {
			rows += hot[i].Share * x.observed.work[stage].rows
		}
	}
	return rows
}

// rowsOfBusiestSplit returns how many of a worker's recent rows come from its busiest split. It
// returns 0 if files wait for their turn, because other workers could read them.
func (m *Machine) rowsOfBusiestSplit(w *member) (most float64) {
	rows := map[splitKey]float64{}
	files := 0
	for src, s := range checkpoint.SplitsOf(m.manifest, w.group) {
		k := splitKey{src.Name, s.Id}
		read := w.observed.splitRows[k]
		if src.Sequential || src.ChangeLog != "" { // one worker reads all of its splits
			k.id = ""
		} else if s.Bounded && !s.Ended {
			files++
		}
		rows[k] += read
		most = max(most, rows[k])
	}
	for _, l := range w.observed.load.Lanes {
		if l.Stage == 0 {
			files--
		}
	}
	if files > 0 {
		return 0
	}
	return most
}
