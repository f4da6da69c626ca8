package coord

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// modelRow is a count, a tombstone if the count is 0, or a merge operand.
type modelRow struct {
	count int
	adds  bool
}

// modelRows are rows by their keys. The keys are spread evenly over the hashes.
type modelRows map[uint64]modelRow

const (
	modelKeys    = 1 << 13
	hashesPerKey = checkpoint.HashSpace / modelKeys
	modelOutput  = 256 << 20 // fewer references than a worker writes, to save time
)

func (rows modelRows) write(key uint64, r modelRow) {
	if older, ok := rows[key]; ok && r.adds {
		r = modelRow{older.count + r.count, older.adds}
	}
	rows[key] = r
}

func (rows modelRows) dropDeleted() {
	maps.DeleteFunc(rows, func(_ uint64, r modelRow) bool { return r.count == 0 })
}

// lsm models a table under the real Policy and checkpoint.Apply. Its rows only claim to be large.
type lsm struct {
	t        *testing.T
	random   *rand.Rand
	policy   Policy
	rowBytes int64
	period   int64 // the end of the period of all rows; 0: the table has none
	manifest *pb.Manifest
	segments map[string]modelRows // by object
	want     modelRows
	running  []planned

	peak           float64 // of stored over live bytes, including the outputs of running compactions
	wrote, rewrote int64
}

func newLSM(t *testing.T, seed uint64, bytes int64, lanes int) *lsm {
	return &lsm{
		t:        t,
		random:   rand.New(rand.NewPCG(seed, 1)),
		policy:   Policy{}.withDefaults().forLanes(lanes),
		rowBytes: bytes / modelKeys,
		manifest: checkpoint.FreshManifest(nil, checkpoint.Start{
			Job:    "job",
			Run:    "run",
			Stages: []*pb.Stage{checkpoint.NewStage(1, 1024, 1)},
			Tables: []*pb.Table{{Name: "t", Stage: 1}},
		}),
		segments: map[string]modelRows{},
		want:     modelRows{},
	}
}

func (l *lsm) sizeOf(r modelRow) int64 {
	if r == (modelRow{}) {
		return 16
	}
	return l.rowBytes
}

// store adds a segment to a report.
func (l *lsm) store(r *pb.Report, rows modelRows, lo, hi uint64) *pb.Reference {
	o := &pb.Object{Key: checkpoint.NewPaths("job").Pack(r.Term, r.Snapshot, fmt.Sprint(len(l.segments)))}
	var retractions int64
	for _, row := range rows {
		o.Size += l.sizeOf(row)
		if row.adds && row.count < 0 {
			retractions++
		}
	}
	l.segments[o.Key] = rows
	r.Objects = append(r.Objects, o)
	return &pb.Reference{Table: "t", Object: uint32(len(r.Objects) - 1), Length: o.Size, Rows: int64(len(rows)),
		PeriodHi: l.period, Lo: lo, Hi: hi, Span: checkpoint.SpanOf(o.Size, hi-lo), Retractions: retractions}
}

// read merges references into rows, and returns the bytes that it has read.
func (l *lsm) read(rows modelRows, refs []*pb.Reference, objects []*pb.Object) (bytes int64) {
	for _, r := range refs {
		for key, row := range l.segments[objects[r.Object].Key] {
			if hash := key * hashesPerKey; r.Lo <= hash && hash < r.Hi {
				rows.write(key, row)
				bytes += l.sizeOf(row)
			}
		}
	}
	return bytes
}

// compact adds the result of a task to a report, and returns the size of its outputs.
func (l *lsm) compact(r *pb.Report, t planned) (written int64) {
	k, rows := t.Compaction, modelRows{}
	// The policy estimates sizes from bounds, which is rough for so few rows.
	if read := l.read(rows, k.Inputs, t.Objects); read > l.policy.MaxBytes*3/2 {
		l.t.Fatalf("a compaction reads %d MiB", read>>20)
	}
	if k.Bottom {
		rows.dropDeleted()
	}
	lo, hi := k.Hi, k.Lo
	for _, in := range k.Inputs {
		lo, hi = min(lo, in.Lo), max(hi, in.Hi)
		in.Object += uint32(len(r.Objects))
	}
	r.Objects = append(r.Objects, t.Objects...)
	output, size := modelRows{}, int64(0)
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		if size >= modelOutput {
			k.Outputs = append(k.Outputs, l.store(r, output, lo, key*hashesPerKey))
			output, size, lo = modelRows{}, 0, key*hashesPerKey
		}
		output[key] = rows[key]
		size += l.sizeOf(rows[key])
		written += l.sizeOf(rows[key])
	}
	if size > 0 {
		k.Outputs = append(k.Outputs, l.store(r, output, lo, hi))
	}
	r.Compactions = append(r.Compactions, k)
	return written
}

// commit applies a checkpoint with new rows and the results of finished tasks, and plans the next tasks.
func (l *lsm) commit(rows modelRows, finished []planned) {
	m := l.manifest
	r := &pb.Report{Term: m.Term, Generation: m.Generation, Run: m.Run, Snapshot: m.Epoch + 1}
	for _, p := range m.Stages[0].Partitions {
		r.Partitions = append(r.Partitions, &pb.ReportPartition{Stage: 1, Lo: p.Lo, Hi: p.Hi})
	}
	if len(rows) > 0 {
		ref := l.store(r, rows, 0, checkpoint.HashSpace)
		l.wrote += ref.Length
		for _, p := range r.Partitions {
			p.Refs = append(p.Refs, checkpoint.Narrow(ref, p.Lo, p.Hi))
		}
	}
	var stored int64
	for _, t := range finished {
		stored += l.compact(r, t)
	}
	l.rewrote += stored
	for _, o := range m.Objects {
		stored += o.Size
	}
	l.peak = max(l.peak, float64(stored)/float64(int64(max(1, len(l.want)))*l.rowBytes))
	for key, row := range rows {
		l.want.write(key, row)
		if l.want[key].count == 0 {
			delete(l.want, key)
		}
	}
	l.manifest = checkpoint.Draft(m)
	if outcome := checkpoint.Apply(l.manifest, r); outcome.Reason != checkpoint.Applied {
		l.t.Fatalf("the report was refused: %+v", outcome)
	}
	var busy []task
	for _, t := range l.running {
		busy = append(busy, task{at: t.at, bytes: t.bytes, inputs: inputsOf(t.Compaction, t.Objects)})
	}
	l.running = append(l.running, l.policy.plan(l.manifest, 0, r.Snapshot+1, busy)...)
}

// step commits rows together with all running compactions.
func (l *lsm) step(rows modelRows) {
	finished := l.running
	l.running = nil
	l.commit(rows, finished)
}

// writeKeys writes a row to n random keys. Compactions get three checkpoints for each one with rows.
func (l *lsm) writeKeys(n int, row modelRow) {
	for keys := range slices.Chunk(l.random.Perm(modelKeys)[:n], modelKeys/64) {
		rows := modelRows{}
		for _, key := range keys {
			rows[uint64(key)] = row
		}
		l.step(rows)
		for i := 0; i < 2 && len(l.running) > 0; i++ {
			l.step(nil)
		}
	}
}

func (l *lsm) rescale(entries int) {
	l.manifest = checkpoint.Draft(l.manifest)
	checkpoint.UnshareStages(l.manifest)
	if err := checkpoint.Repartition(l.manifest, 1024, entries); err != nil {
		l.t.Fatal(err)
	}
}

// finish checks that compactions come to an end, and leave the right rows.
func (l *lsm) finish() {
	for i := 0; len(l.running) > 0; i++ {
		l.step(nil)
		if i > 1000 {
			l.t.Fatal("the compactions never end")
		}
	}
	l.checkRows()
}

func (l *lsm) checkRows() {
	if err := checkpoint.Validate(l.manifest); err != nil {
		l.t.Fatal(err)
	}
	got := modelRows{}
	for _, p := range l.manifest.Stages[0].Partitions {
		l.read(got, p.Refs, l.manifest.Objects)
	}
	got.dropDeleted()
	if !maps.EqualFunc(got, l.want, func(a, b modelRow) bool { return a.count == b.count }) {
		l.t.Fatalf("checkpoint %d has wrong rows", l.manifest.Epoch)
	}
}

func TestStoredBytesStayWithinTwiceTheLiveBytes(t *testing.T) {
	tier.Integration(t)
	update := func(l *lsm) {
		for count := range 2 {
			l.writeKeys(modelKeys, modelRow{count: 2 + count})
		}
	}
	for _, c := range []struct {
		name   string
		period int64
		change func(*lsm)
	}{
		{"updates", 0, update},
		{"updates in a period", 100, update},
		{"tombstones", 0, func(l *lsm) { l.writeKeys(modelKeys*3/4, modelRow{}) }},
		{"retractions", 0, func(l *lsm) { l.writeKeys(modelKeys*3/4, modelRow{count: -1, adds: true}) }},
		{"rescaling", 0, func(l *lsm) {
			for _, entries := range []int{12, 5, 1} {
				l.rescale(entries)
				l.writeKeys(modelKeys, modelRow{count: entries})
			}
		}},
	} {
		for _, times := range []float64{0.05, 3, 30} {
			t.Run(fmt.Sprintf("%s/%v times MaxBytes", c.name, times), func(t *testing.T) {
				l := newLSM(t, 1, int64(times*float64(Policy{}.withDefaults().MaxBytes)), 4)
				l.period = c.period
				l.writeKeys(modelKeys, modelRow{count: 1})
				l.peak = 0
				c.change(l)
				l.finish()
				amplification := float64(l.rewrote) / float64(l.wrote)
				t.Logf("stored over live bytes: %.2f; each byte is rewritten %.1f times", l.peak, amplification)
				if l.peak > 2 || amplification > 15 {
					t.Error("want at most 2 and 15")
				}
			})
		}
	}
}

// Compactions of hash ranges race with flushes, with rescaling, and with those that the coordinator has
// given up.
func TestRacingCompactionsKeepTheRows(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(tier.Scale(10, 200)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			l := newLSM(t, seed, 2<<30<<(seed%5), 1+int(seed%4))
			var forgotten []planned
			take := func(from *[]planned) (taken []planned) {
				all := *from
				*from = nil
				for _, x := range all {
					if l.random.IntN(2) == 0 {
						taken = append(taken, x)
					} else {
						*from = append(*from, x)
					}
				}
				return taken
			}
			for step := range 150 {
				switch l.random.IntN(25) {
				case 0:
					l.rescale(1 + l.random.IntN(5))
				case 1:
					l.running = nil // the worker is killed
				case 2, 3, 4:
					forgotten = append(forgotten, take(&l.running)...)
				}
				rows := modelRows{}
				for range l.random.IntN(300) {
					rows[l.random.Uint64N(modelKeys)] = modelRow{l.random.IntN(4) - 1, l.random.IntN(2) == 0}
				}
				l.commit(rows, append(take(&l.running), take(&forgotten)...))
				if step%10 == 0 {
					l.checkRows()
				}
			}
			l.finish()
		})
	}
}

func TestLargeCompactionsGrowWithTheLanes(t *testing.T) {
	manifest := sized(192<<30, 64<<30)
	for _, lanes := range []int{1, 4, 32} {
		p := Policy{}.withDefaults().forLanes(lanes)
		if tasks := p.plan(manifest, 0, 1, nil); len(tasks) != lanes || tasks[0].bytes != p.MaxBytes {
			t.Errorf("%d lanes get %d compactions, want one of MaxBytes each", lanes, len(tasks))
		}
	}
}

// Halving the range around a huge key would only yield dozens of tiny ranges.
func TestAHugeKeyIsNotBisected(t *testing.T) {
	manifest := sized(repeat(100, 100<<20)...)
	part := manifest.Stages[0].Partitions[0]
	for _, r := range part.Refs[:99] {
		r.Lo, r.Hi, r.Continues = 7, 8, true
	}
	if n := len(bisected(clusters(1, part), measure(manifest), 2<<30)); n != 1 {
		t.Errorf("%d ranges, want 1", n)
	}
}

// A table that is partly compacted must not seem to grow, or the job would warn of that.
func TestCutSegmentsCountInPart(t *testing.T) {
	const quarter = checkpoint.HashSpace / 4
	manifest := sized(4<<20, 1<<20)
	part := manifest.Stages[0].Partitions[0]
	old, output := part.Refs[0], checkpoint.Narrow(part.Refs[1], quarter, 2*quarter)
	old.Rows, old.Span = 400, 4*quarter
	output.Rows, output.Span = 100, quarter
	part.Refs = []*pb.Reference{checkpoint.Narrow(old, 0, quarter), output, checkpoint.Narrow(old, 2*quarter, 4*quarter)}
	manifest.Tables = []*pb.Table{{Name: old.Table, Operator: "op"}}
	inOutput, _ := checkpoint.SizeOf(&pb.Output{Result: part.Refs})
	if compacted := checkpoint.CompactedRows(manifest)["op"]; compacted != 400 || inOutput != 400 {
		t.Errorf("the table has %d compacted rows, and %d in an output; want 400", compacted, inOutput)
	}
}
