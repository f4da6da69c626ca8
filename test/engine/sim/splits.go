package sim

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/coord"
)

// In a live history, two splits exist from the start and two appear later. Two more are successors
// of the first two, like Kinesis child shards. An ended split disappears some time after its end is
// committed.
const (
	allSplits = splits + 2
	firstLate = 2          // the first split that does not exist from the start
	ephemeral = splits - 1 // may disappear before it has been read
)

// continues reports whether a split continues the keys and times of another one, its predecessor.
func continues(split int) bool { return split >= splits }

func predecessor(split int) int { return split - splits }

// splitSchedule determines when the splits of a live history appear and disappear.
type splitSchedule struct {
	from  [allSplits]time.Time
	until time.Time // when the fleeting split disappears; zero: only after it has been read
	// hybrid makes the last two splits wait for all others, as when a topic follows a file
	// backfill.
	hybrid bool
}

func (w *world) newSplitSchedule() {
	w.splitSchedule = &splitSchedule{hybrid: w.intn(3) == 0}
	for s := firstLate; s < allSplits; s++ {
		w.splitSchedule.from[s] = w.now.Add(time.Duration(w.intn(20)) * time.Second / 2)
	}
	if w.intn(2) == 1 {
		w.splitSchedule.until = w.splitSchedule.from[ephemeral].Add(time.Duration(1+w.intn(12)) * time.Second / 4)
	}
}

// vanished reports whether a split has disappeared, whether or not it has been read.
func (w *world) vanished(split int) bool {
	return w.splitSchedule != nil && split == ephemeral && !w.splitSchedule.until.IsZero() &&
		!w.now.Before(w.splitSchedule.until)
}

// departures records the splits that have left the committed manifest.
type departures struct {
	rows    map[int]int  // by split: rows that had been read
	expired map[int]bool // splits that disappear as soon as their end is committed
	warned  map[int]bool // splits whose loss the coordinator has reported
	accepts bool         // the user has accepted the loss of rows
}

func newDepartures() departures {
	return departures{rows: map[int]int{}, expired: map[int]bool{}, warned: map[int]bool{}}
}

// list simulates split discovery, given the known splits in manifest.
func (j *job) list(manifest *pb.Manifest) (now []*pb.Split) {
	if j.splitSchedule == nil {
		for s := range splits {
			now = append(now, &pb.Split{Id: splitName(s), Bounded: true})
		}
		return now
	}
	known := map[int]*pb.Split{}
	for _, sp := range checkpoint.Splits(manifest) {
		known[splitNumber(sp)] = sp
	}
	for s := range allSplits {
		sp := known[s]
		if sp != nil && sp.Ended && (j.healed || j.intn(3) > 0) {
			j.gone.expired[s] = true
		}
		// The manifest has forgotten a departed split, so listing it again would read it twice. A
		// successor appears as soon as its predecessor has ended, regardless of the schedule, or
		// the watermark could pass its rows.
		_, left := j.gone.rows[s]
		switch {
		case j.vanished(s), sp != nil && sp.Ended && j.gone.expired[s]:
			continue
		case sp == nil && manifest != nil && left && !j.rules[ListsAgain]:
			continue
		case sp == nil && !j.healed && j.now.Before(j.splitSchedule.from[s]) &&
			!(continues(s) && j.past(known, predecessor(s))):
			continue
		}
		x := &pb.Split{Id: splitName(s), Bounded: s%splits >= firstLate}
		for p := range splits {
			if continues(s) && (p == predecessor(s) || j.splitSchedule.hybrid) {
				x.After = append(x.After, splitName(p))
			}
		}
		now = append(now, x)
	}
	return now
}

// past reports whether a split has been read to its end, so that its successor exists.
func (j *job) past(known map[int]*pb.Split, split int) bool {
	_, left := j.gone.rows[split]
	return left || known[split].GetEnded()
}

// discover lists the splits of the source, or passes the last list on to the Machine.
func (c *coordinator) discover() {
	if c.found == nil {
		c.found = &checkpoint.Listing{Source: "src", Now: c.j.list(c.manifest), Known: c.manifest.Sources[0].Splits}
		c.found.Round, c.found.Epoch, c.listFor = c.listFor, c.manifest.Epoch, 0
		return
	}
	l := *c.found
	c.found = nil
	c.m.Discovered(c.now(), l)
	c.act()
}

// resume runs split discovery on a takeover manifest. After the last split has left the manifest,
// it marks the source as no longer live, so that the job can finish.
func (j *job) resume(body *pb.Manifest) {
	if j.splitSchedule == nil {
		return
	}
	src := body.Sources[0]
	if j.exhausted() {
		src.Live = false
		return
	}
	l := checkpoint.Listing{Source: "src", Now: j.list(body), Known: slices.Clone(src.Splits)}
	checkpoint.Discovered(body, l, func() uint32 { return checkpoint.GroupsIn(body, 0)[0] })
}

// exhausted reports whether all splits have left the committed manifest of a live history.
func (j *job) exhausted() bool {
	if j.splitSchedule == nil || !j.healed || j.current == nil || len(j.current.Sources[0].Splits) > 0 {
		return false
	}
	for s := range allSplits {
		if _, left := j.gone.rows[s]; !left && !j.vanished(s) {
			return false
		}
	}
	return true
}

// acceptLoss reports whether end is a legitimate failure due to lost rows. If so, the user accepts
// the loss, and the next coordinator skips the rows.
func (c *coordinator) acceptLoss(end *coord.End) bool {
	if base.KindOf(end.Err) != base.Invalid || !c.j.vanished(ephemeral) || c.skips {
		return false
	}
	if slices.Contains(c.j.covered(c.j.current), rowOf(ephemeral, splitRows-1)) {
		c.j.fail("the coordinator of term %d reports the loss of a split that has been read to its end",
			c.manifest.Term)
	}
	c.j.stats["jobs that end because rows are lost"]++
	c.j.gone.accepts = true
	return true
}

// warns records the splits that a warning of the coordinator names.
func (c *coordinator) warns(l coord.Log) {
	for s := range allSplits {
		if l.Warn && slices.Contains(l.Args, any(splitName(s))) {
			c.j.gone.warned[s] = true
		}
	}
}

// depart records the splits that are in old, but no longer in manifest. They must have been read to
// their end, unless the coordinator has reported that their rows are lost.
func (j *job) depart(old, manifest *pb.Manifest) {
	if j.splitSchedule == nil || old == nil {
		return
	}
	// A fresh run reads all splits again, so the departures of the old run no longer count.
	if old.Run != manifest.Run {
		j.gone.rows = map[int]int{}
		return
	}
	listed, src := readOf(manifest), manifest.Sources[0]
	lost := -1
	for s := range readOf(old) {
		if _, ok := listed[s]; ok {
			continue
		}
		j.gone.rows[s] = splitRows
		j.stats["splits that left"]++
		if s == ephemeral {
			lost = s
		}
	}
	// The manifest records only totals for departed splits, so derive this split's rows by
	// subtraction.
	if lost >= 0 {
		others := 0
		for s, n := range j.gone.rows {
			if s != lost {
				others += n
			}
		}
		j.gone.rows[lost] = int(src.PastRows) - others
		if n := j.gone.rows[lost]; n < splitRows {
			j.stats["splits lost"]++
			if !j.gone.warned[lost] {
				j.fail("split %d has left the manifest after %d rows, and its loss was not reported", lost, n)
			}
		}
	}
	total := 0
	for _, n := range j.gone.rows {
		total += n
	}
	if int(src.PastRows) != total || int(src.PastSplits) != len(j.gone.rows) {
		j.fail("the manifest counts %d rows of %d splits that have left it, want %d of %d", src.PastRows,
			src.PastSplits, total, len(j.gone.rows))
	}
}

// readOf returns the number of rows read from each split that a manifest lists.
func readOf(manifest *pb.Manifest) map[int]int {
	rows := map[int]int{}
	for _, sp := range manifest.Sources[0].Splits {
		rows[splitNumber(sp)] = int(sp.Rows)
	}
	return rows
}

// covered returns the rows that the committed positions cover, in order.
func (j *job) covered(manifest *pb.Manifest) (read []row) {
	for _, rows := range []map[int]int{j.gone.rows, readOf(manifest)} {
		for s, n := range rows {
			for i := range n {
				read = append(read, rowOf(s, i))
			}
		}
	}
	slices.Sort(read)
	return slices.Compact(read)
}

// complete checks that a finished job has read every split to its end, unless it has disappeared.
func (j *job) complete(read []row) {
	for s := range allSplits {
		if (continues(s) && j.splitSchedule == nil) || j.vanished(s) {
			continue
		}
		for i := range splitRows {
			if !slices.Contains(read, rowOf(s, i)) {
				j.fail("the job has finished without row %d of split %d", i, s)
				return
			}
		}
	}
}
