package sim

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// The simulated job reads rows of several splits, keys them (stage 1), keys them again (stage 2),
// and writes them to a sink. A row is just a number.
const (
	splits    = 4
	splitRows = 12 // rows of each split; row i has time i+1 unless it is late
	width     = 4  // width of a period
	forever   = int64(base.EndOfTime)

	changeLog       = 0 // the split whose rows form source transactions
	transactionRows = 3 // rows of each transaction
)

// row is the number of a row. Its time, keys and period are computed from it.
//
// Each keyed stage has a table "all" with every row of its keys. Stage 1 also has a table "last"
// with the last row of each key, unless that row deletes the key. Stage 2 also has a table "open"
// with the rows of open windows. Its output consists of rows and of marks for fired windows; see
// window.
type row uint16

func rowOf(split, i int) row { return row(split*splitRows + i) }
func (r row) split() int     { return int(r&^viewBit) / splitRows }
func (r row) index() int     { return int(r&^viewBit) % splitRows }
func (r row) late() bool     { return r.index()%5 == 4 }             // it arrives after rows with later times
func (r row) end() int64     { return (r.time()/width + 1) * width } // the end of its period
func (r row) deletes() bool  { return r.index()%4 > 1 }              // it deletes the value of its key

func (r row) time() int64 {
	if r.late() {
		return origin(r.split()) + int64(r.index()) - 2
	}
	return origin(r.split()) + int64(r.index()) + 1
}

// origin returns the time before the first row of a split.
func origin(split int) int64 {
	if continues(split) {
		return splitRows
	}
	return 0
}

// hash returns the hash of the row's key in a stage. A key of stage 1 belongs to a single split and
// its successor, so its rows have a defined order.
func (r row) hash(stage uint32) uint32 {
	k := uint32(r.split()%splits + r.index()%2*splits)
	if stage == 2 { // a key combines rows of several splits and of several keys of stage 1
		k = uint32(r.index()%4*2 + r.split()%2)
	}
	return (2*k + 1) << 28
}

// window identifies a window of stage 2 by key and end. When it fires, it writes a marker row to
// the output.
type window struct {
	hash uint32
	end  int64
}

// markerBit distinguishes a window marker from a row.
const markerBit row = 1 << 15

func (r row) window() window { return window{r.hash(2), r.end()} }
func (w window) fired() row  { return markerBit | row(w.hash>>28<<8) | row(w.end) }

// key returns the hash of the row's key in stage 1.
func (r row) key() uint32 { return r.hash(1) }

// encode returns rows in the format of the simulated segments, blocks and sections.
func encode(rows []row) (b []byte) {
	for _, r := range rows {
		b = binary.LittleEndian.AppendUint16(b, uint16(r))
	}
	return b
}

func decode(b []byte) (rows []row) {
	for i := 0; i+1 < len(b); i += 2 {
		rows = append(rows, row(binary.LittleEndian.Uint16(b[i:])))
	}
	return rows
}

func within(h uint32, lo, hi uint64) bool { return uint64(h) >= lo && uint64(h) < hi }

func stageParts(manifest *pb.Manifest, stage uint32) []*pb.Partition {
	return checkpoint.StageOf(manifest, stage).GetPartitions()
}

func splitName(s int) string { return fmt.Sprint("s", s) }

func splitNumber(sp *pb.Split) int {
	n, err := strconv.Atoi(sp.Id[1:])
	if err != nil {
		panic(err) // the simulation assigns all names
	}
	return n
}

// outputName returns the name under which an output is published.
func (j *job) outputName(run string, o *pb.OutputKey) string {
	if j.rules[RunlessNames] {
		run = ""
	}
	return fmt.Sprintf("%s/%s/%s/%d", run, o.Sink, o.Range, o.Number)
}

func (j *job) freshStart(parts int) checkpoint.Start {
	src := &pb.Source{Name: "src", Splits: j.list(nil), Live: j.splitSchedule != nil}
	count := parts
	if j.coalesces() {
		count = 3 * parts
	}
	return checkpoint.Start{
		Job:     j.id,
		Run:     j.name(),
		Now:     j.now,
		Plan:    fmt.Appendf(nil, `{"job":%q}`, j.id),
		Sources: []*pb.Source{src},
		Tables:  j.tables(),
		Stages:  []*pb.Stage{checkpoint.NewStage(1, count, parts), checkpoint.NewStage(2, count, parts)},
	}
}
