package over

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// withdrawals keeps spills from emitting a partition over and over. Changes hold rows in memory, so
// a spill must emit them. But if they affect much of a partition, the spill retracts all its results
// and inserts none. The key then has no old version, so its further changes need no tracking, and
// the barrier inserts its results once. No checkpoint contains a withdrawn key.
//
// The changelog may then retract and insert unchanged results. Storing the pending changes instead
// would write and delete each row once more.
type withdrawals struct {
	withdrawn      map[string]struct{}
	withdrawnBytes int64
	spilling       bool  // FlushEarly is running
	spills         int   // since the last barrier
	work           int   // the rows that have been read for the current key
	loadedBefore   int64 // Ordered.Loaded before that key
	minWork        int   // below this, emitting a key again is cheaper than remembering it
}

const (
	minWithdrawnWork = 32
	// Replacing a result costs about as much as loading loadsPerResult rows.
	loadsPerResult = 4
	// A withdrawn key takes about keyOverhead bytes besides its own. All of them may take an eighth
	// of the store's share of the memory, which is as much for each row of its budget.
	keyOverhead = 64
)

// FlushEarly implements EarlyFlusher.
func (u *updating) FlushEarly(out operator.Collector) error {
	if u.marks != nil && u.marks.spills { // in the middle of a flush, which holds the rows that it needs
		return nil
	}
	u.spilling = true
	u.spills++
	err := u.pending.Flush(u.emitter(out))
	u.spilling = false
	if err != nil {
		return err
	}
	return u.out.Flush(out)
}

func (u *updating) isWithdrawn(slot uint32) bool {
	if len(u.withdrawn) == 0 {
		return false
	}
	_, ok := u.withdrawn[string(u.keys.Key(slot))]
	return ok
}

// mayWithdraw reports whether the current key is worth withdrawing if all its results change.
func (u *updating) mayWithdraw() bool {
	return u.spilling && u.work+len(u.changes) >= u.minWork && u.withdrawnBytes/keyOverhead < u.store.RowBudget()
}

// withdraw records a key whose results have all been retracted.
func (u *updating) withdraw(slot uint32) {
	if u.withdrawn == nil {
		u.withdrawn = map[string]struct{}{}
	}
	key := u.keys.Key(slot)
	u.withdrawn[string(key)] = struct{}{}
	u.withdrawnBytes += keyOverhead + int64(len(key))
}

// spansCoverMost reports whether evaluating all rows of a key would at most double the work.
func (u *updating) spansCoverMost(slot uint32, out operator.Collector) (bool, error) {
	limit, from := 2*u.work, point{}
	// Scattered changes affect few rows, but load most blocks of the key at each spill. As in the ski
	// rental problem, it is withdrawn once that has cost as much. Checking at every spill would cost more.
	if u.spills&(u.spills-1) == 0 {
		limit += u.spills * int(u.sorted.Loaded()-u.loadedBefore) / loadsPerResult
	}
	for i := 0; !from.isEnd(); i++ {
		next := span{context: endPoint(), to: endPoint()}
		if i < len(u.spans) {
			next = u.spans[i]
		}
		if err := u.shed(out); err != nil {
			return false, err
		}
		for r := u.read(slot, from, nil); r.point().before(next.context); r.next() {
			if err := u.shedBehind(&r.cursor, out); err != nil || u.work > limit {
				return false, err
			}
		}
		from = next.to
	}
	return true, nil
}

// reinstate inserts the results of the withdrawn keys. No changes may be pending.
func (u *updating) reinstate(out operator.Collector) error {
	u.spills = 0
	keys := slices.Sorted(maps.Keys(u.withdrawn))
	u.withdrawn, u.withdrawnBytes = nil, 0
	for _, key := range keys {
		column := rowkey.Column{Bytes: []byte(key), Offsets: []int32{0, int32(len(key))}}
		slot := u.keys.Slots(rowkey.Hash(column, nil), column, nil, nil)[0]
		if u.marks != nil {
			if _, _, _, err := u.marks.refresh(slot, nil, out); err != nil {
				return err
			}
		}
		if err := u.emitSpan(slot, span{to: endPoint()}, 1, out); err != nil {
			return err
		}
		if err := u.drain(out); err != nil {
			return err
		}
		if err := u.keys.Reclaim(); err != nil {
			return err
		}
	}
	return nil
}
