package compaction

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

const (
	// sharedBytes is the size from which an output gets its own object, so it can be deleted alone.
	sharedBytes = 256 << 10
	// outputBytes is the default of Runner.Output.
	outputBytes = 64 << 20
)

// Runner runs compaction tasks. It is not safe for concurrent use.
type Runner struct {
	Paths    checkpoint.Paths
	Random   func() string     // returns the unique part of an object's name
	Download objstate.Download // reads segments without adding them to the cache
	// Put writes an object, with retries. Several calls may run at once.
	Put    func(ctx context.Context, key string, body []byte) error
	Delete func(ctx context.Context, key string) // best effort
	// Failed receives the error of each failed task.
	Failed func(t *pb.CompactionTask, err error)
	TTLs   func(table string) []objstate.TTL // returns the TTLs of a table's columns; nil: there are none
	Now    func() base.Time                  // the worker's clock
	Output int64                             // target output size [64 MiB]
	Limit  int64                             // memory for one task in bytes; 0: no limit
	// Reserve is objstate.Compaction.Reserve, because large rows can exceed Limit. May be nil.
	Reserve func(bytes int64) error
}

// Result is the outcome of a task.
type Result struct {
	Task    *pb.Compaction // references to inputs index Inputs, references to outputs index Written
	Inputs  []*pb.Object
	Written []*pb.Object // may be shared with other tasks of the batch

	asked    *pb.CompactionTask
	small    int           // index of the output in the shared object
	sharedIn *sharedObject // nil: no output is in a shared object
	uploads  []*upload     // of the outputs that have their own object
}

// Run executes tasks of one term and snapshot number, skipping tasks that manifest has made
// obsolete.
func (x *Runner) Run(ctx context.Context, manifest *pb.Manifest, tasks []*pb.CompactionTask) []*Result {
	var done, sharing []*Result
	var current []*pb.CompactionTask
	var inputs [][]objstate.Ref
	// Collect the reads of all tasks first, so that nearby ranges can share a request.
	for _, t := range tasks {
		// The inputs of an obsolete task may be deleted already. The task still needs a result, or
		// the coordinator would hold the floor for it until it times out.
		if !Current(manifest, t) {
			done = append(done, Obsolete(t))
			continue
		}
		current = append(current, t)
		inputs = append(inputs, Inputs(t))
	}
	b := batch{
		Runner:    x,
		ctx:       ctx,
		manifest:  manifest,
		merges:    objstate.NewMerges(ctx, x.Download, inputs, x.readSize()),
		shared:    map[lifetime]*sharedObject{},
		uploading: semaphore.NewWeighted(x.uploadBytes()),
	}
	defer b.merges.Close()
	// A task that succeeds here can still fail in finish. Its result must not be reported before
	// its outputs are uploaded.
	for i, t := range current {
		d, err := b.run(i, t)
		if err != nil {
			done = append(done, b.abort(d, err))
			continue
		}
		sharing = append(sharing, d)
	}
	return append(done, b.finish(sharing)...)
}

// target returns the size of an output in bytes.
func (x *Runner) target() int64 { return cmp.Or(x.Output, outputBytes) }

// uploadBytes returns the memory for uploads. Merging an output takes a fraction of the time of its upload, so
// several must be under way.
func (x *Runner) uploadBytes() int64 {
	most := 4 * x.target()
	if x.Limit == 0 {
		return most
	}
	return min(max(x.target(), x.Limit-x.target()), most)
}

// readSize returns the size up to which a segment is read at once. A task may have dozens of inputs.
func (x *Runner) readSize() int64 {
	if x.Limit == 0 {
		return objstate.CompactReadSize
	}
	return min(objstate.CompactReadSize, x.Limit/96)
}

// batch holds the tasks that run together.
type batch struct {
	*Runner
	ctx       context.Context
	manifest  *pb.Manifest
	merges    *objstate.Merges
	shared    map[lifetime]*sharedObject
	uploading *semaphore.Weighted // bytes
}

// lifetime groups small outputs that may share an object. They expire or are compacted again at
// about the same time, so the object does not outlive most of its bytes.
type lifetime struct {
	periodLo, periodHi int64
	bottom             bool
}

// sharedObject is an object under construction that holds small outputs of several tasks.
type sharedObject struct {
	pieces [][]byte
	size   int64
	upload *upload // nil until all tasks have run
}

func (b *batch) run(i int, t *pb.CompactionTask) (*Result, error) {
	// Work on a copy, because outputs are appended here and AddTo renumbers the references.
	d := &Result{Task: proto.CloneOf(t.Compaction), Inputs: t.Objects, asked: t}
	m := objstate.Compaction{
		Inputs:  Inputs(t),
		Bottom:  d.Task.Bottom,
		Target:  b.target(),
		Reserve: b.Reserve,
	}
	wide := widest(d.Task.Inputs)
	// Expire by the committed watermark. The lanes may be ahead of it, but a restart rewinds them,
	// and the replayed rows must still find their state.
	if b.TTLs != nil && d.Task.Stage != 0 { // the state of readers does not expire
		m.TTLs = b.TTLs(wide.Table)
		stage := checkpoint.StageOf(b.manifest, d.Task.Stage)
		m.Clocks = objstate.Clocks{Event: checkpoint.StageWatermark(stage), Wall: b.Now() - slack}
	}
	err := b.merges.Compact(i, m, func(seg []byte, o objstate.Output) error {
		ref := &pb.Reference{
			Table:     wide.Table,
			Object:    uint32(len(d.Written)),
			Length:    o.Info.Length,
			Crc:       o.Info.CRC,
			IndexCrc:  o.Info.IndexCRC,
			Tail:      o.Info.Tail,
			PeriodLo:  wide.PeriodLo,
			PeriodHi:  wide.PeriodHi,
			Lo:        o.Bounds.Lo,
			Hi:        o.Bounds.Hi,
			Rows:      int64(o.Info.Rows),
			Snapshot:  d.Task.Snapshot,
			Continues: o.Continues,
			Span:      checkpoint.SpanOf(o.Info.Length, o.Bounds.Hi-o.Bounds.Lo),

			Retractions: int64(o.Info.Retractions),
		}
		d.Task.Outputs = append(d.Task.Outputs, ref)
		// Small outputs are buffered in a shared object, which finish uploads. finish patches only
		// one reference per task, so a second small output gets its own object.
		if len(seg) < sharedBytes && d.sharedIn == nil {
			d.small, d.sharedIn = len(d.Task.Outputs)-1,
				b.sharedObjectFor(lifetime{wide.PeriodLo, wide.PeriodHi, d.Task.Bottom})
			ref.Offset = d.sharedIn.size
			d.sharedIn.pieces = append(d.sharedIn.pieces, seg)
			d.sharedIn.size += int64(len(seg))
			return nil
		}
		u := b.upload(d.Task, seg)
		d.Written, d.uploads = append(d.Written, u.object), append(d.uploads, u)
		return b.ctx.Err()
	})
	return d, err
}

// slack delays expiry by processing time. A lane reads the clock only once for each batch, and the
// clocks of workers differ.
const slack = base.Time(60e6)

// widest returns the input whose period contains all others. The outputs inherit that period.
func widest(inputs []*pb.Reference) *pb.Reference {
	return slices.MaxFunc(inputs,
		func(a, b *pb.Reference) int { return cmp.Compare(a.PeriodHi-a.PeriodLo, b.PeriodHi-b.PeriodLo) })
}

func (b *batch) sharedObjectFor(l lifetime) *sharedObject {
	if b.shared[l] == nil {
		b.shared[l] = &sharedObject{}
	}
	return b.shared[l]
}

// finish writes the shared objects, waits for all uploads, and returns the results of the tasks.
func (b *batch) finish(tasks []*Result) (done []*Result) {
	for _, d := range tasks {
		if s := d.sharedIn; s != nil && s.upload == nil {
			s.upload = b.upload(d.Task, slices.Concat(s.pieces...))
			s.pieces = nil
		}
	}
	for _, d := range tasks {
		err := waitFor(d.uploads...)
		if s := d.sharedIn; s != nil {
			if err = cmp.Or(err, waitFor(s.upload)); err == nil {
				d.Task.Outputs[d.small].Object = uint32(len(d.Written))
				d.Written = append(d.Written, s.upload.object)
			}
		}
		if err != nil {
			d = b.abort(d, err)
		}
		done = append(done, d)
	}
	return done
}

// upload is the write of an object.
type upload struct {
	object *pb.Object
	done   chan struct{} // closed when err is set
	err    error
}

// upload begins to store an object under a new name of the task's term and snapshot. It blocks while earlier
// uploads hold too much memory.
func (b *batch) upload(k *pb.Compaction, body []byte) *upload {
	key := b.Paths.Pack(k.Term, k.Snapshot, b.Random())
	u := &upload{object: &pb.Object{Key: key, Size: int64(len(body))}, done: make(chan struct{})}
	held := min(u.object.Size, b.uploadBytes())
	if u.err = b.uploading.Acquire(b.ctx, held); u.err != nil {
		close(u.done)
		return u
	}
	go func() {
		defer close(u.done)
		defer b.uploading.Release(held)
		if err := b.Put(b.ctx, key, body); err != nil {
			u.err = fmt.Errorf("write %s: %w", key, err)
		}
	}()
	return u
}

// waitFor waits for uploads to end, and returns their first error.
func waitFor(uploads ...*upload) (err error) {
	for _, u := range uploads {
		<-u.done
		err = cmp.Or(err, u.err)
	}
	return err
}

// abort deletes the unshared outputs of a failed task and returns its result.
func (b *batch) abort(d *Result, err error) *Result {
	for _, u := range d.uploads {
		if waitFor(u) == nil {
			b.Delete(b.ctx, u.object.Key)
		}
	}
	b.Failed(d.asked, err)
	return Failed(d.asked)
}

// AddTo adds results to a report. The caller will prepend offset objects to r.Objects.
func AddTo(r *pb.Report, offset int, done []*Result) {
	listed := map[*pb.Object]uint32{} // indexes of written objects, which tasks may share
	for _, d := range done {
		base := uint32(offset + len(r.Objects))
		for _, ref := range d.Task.Inputs {
			ref.Object += base
		}
		r.Objects = append(r.Objects, d.Inputs...)
		for _, ref := range d.Task.Outputs {
			w := d.Written[ref.Object]
			at, ok := listed[w]
			if !ok {
				at = uint32(offset + len(r.Objects))
				listed[w] = at
				r.Objects = append(r.Objects, w)
			}
			ref.Object = at
		}
		r.Compactions = append(r.Compactions, d.Task)
	}
}

// IsLong reports whether a task takes long enough that other tasks should not wait for it.
func IsLong(t *pb.CompactionTask) bool { return InputBytes(t) >= checkpoint.LargeCompactionBytes }

// InputBytes estimates how many bytes a task reads.
func InputBytes(t *pb.CompactionTask) (n int64) {
	for _, r := range t.Compaction.Inputs {
		n += int64(float64(r.Length) * checkpoint.ShareOf(r))
	}
	return n
}

// Inputs returns the segments that a task merges.
func Inputs(t *pb.CompactionTask) []objstate.Ref {
	in := make([]objstate.Ref, len(t.Compaction.Inputs))
	for i, r := range t.Compaction.Inputs {
		in[i] = Ref(r, t.Objects)
	}
	return in
}

// Ref converts a reference of the manifest for use in objstate.
func Ref(r *pb.Reference, objects []*pb.Object) objstate.Ref {
	return objstate.Ref{
		Object:   objects[r.Object].Key,
		Size:     objects[r.Object].Size,
		Offset:   r.Offset,
		Length:   r.Length,
		CRC:      r.Crc,
		IndexCRC: r.IndexCrc,
		Period:   objstate.Period{Lo: base.Time(r.PeriodLo), Hi: base.Time(r.PeriodHi)},
		Bounds:   rowkey.Range{Lo: r.Lo, Hi: r.Hi},
		Rows:     r.Rows,
		Tail:     r.Tail,
		Inline:   objstate.InlineOf(&objects[r.Object].Inline),
	}
}
