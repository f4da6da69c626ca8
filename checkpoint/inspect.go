package checkpoint

import (
	"context"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Summary is the JSON view of a manifest. Times are RFC 3339 in UTC.
type Summary struct {
	Job      string `json:"job"`
	Run      string `json:"run"`
	Term     uint64 `json:"term"`
	Epoch    uint64 `json:"epoch"`
	Floor    uint64 `json:"floor"`
	RowsRead int64  `json:"rows_read"`
	RowsLate int64  `json:"rows_late"`
	RowsDead int64  `json:"rows_dead"`
	RowsLost int64  `json:"rows_lost,omitempty"` // deleted before they were read
	// RowsFailing counts the current rows of changelogs on which an operator fails. RowsDead excludes them.
	RowsFailing int64 `json:"rows_failing,omitempty"`
	// Watermark is the result of the function Watermark.
	Watermark      *string `json:"watermark"` // null: none yet
	Ended          bool    `json:"ended"`     // all input has been read
	Finished       bool    `json:"finished"`  // and all output is published
	FinishedAt     *string `json:"finished_at"`
	StartedAt      string  `json:"started_at"`
	CommittedAt    string  `json:"committed_at"`
	Partitions     int     `json:"partitions"` // of all keyed stages
	References     int     `json:"references"`
	Objects        int     `json:"objects"`
	Bytes          int64   `json:"bytes"` // referenced bytes
	OutputsOpen    int     `json:"outputs_open"`
	OutputsWaiting int     `json:"outputs_waiting"` // closed, but not published yet
	// Sections of dead letters that have not been written out yet.
	DeadWaiting   int            `json:"dead_waiting"`
	Splits        []SplitSummary `json:"splits"`
	UnknownFields []UnknownField `json:"unknown_fields,omitempty"`
	Warnings      []string       `json:"warnings,omitempty"` // see InputWarnings
	Building      *BuildSummary  `json:"building,omitempty"`
}

// UnknownField is a record field that was ignored because it is not in the source's schema.
type UnknownField struct {
	Source  string `json:"source"`
	Field   string `json:"field"` // empty: all remaining fields
	Records int64  `json:"records"`
}

// SplitSummary describes how far a split has been read.
type SplitSummary struct {
	Source    string  `json:"source"`
	ID        string  `json:"id"`
	Rows      int64   `json:"rows"`
	Dead      int64   `json:"dead"`
	Position  string  `json:"position"`
	Watermark *string `json:"watermark"`
	Done      float64 `json:"done"` // fraction that has been read
	Ended     bool    `json:"ended"`
	Problem   string  `json:"problem,omitempty"` // why it is set aside
}

// EndOfInput is the text form of the final watermark: the last instant that RFC 3339 can express.
const EndOfInput = "9999-12-31T23:59:59.999999Z"

// Inspect summarizes the committed manifest of a job.
func Inspect(ctx context.Context, bucket objstore.Bucket, job string) (*Summary, error) {
	manifest, _, err := Store{Bucket: bucket, Paths: NewPaths(job), Clock: clock.Real()}.Read(ctx)
	if err != nil {
		return nil, err
	}
	return Summarize(manifest), nil
}

// Summarize returns the JSON view of a manifest.
func Summarize(manifest *pb.Manifest) *Summary {
	s := &Summary{
		Job:         manifest.Job,
		Run:         manifest.Run,
		Term:        manifest.Term,
		Epoch:       manifest.Epoch,
		Floor:       manifest.Floor,
		RowsRead:    RowsRead(manifest),
		RowsLate:    manifest.Late,
		RowsDead:    manifest.Dead,
		RowsLost:    manifest.Lost,
		RowsFailing: FailingRows(manifest),
		Ended:       manifest.Ended,
		Finished:    manifest.FinishedUs != 0,
		StartedAt:   Instant(manifest.StartedUs),
		CommittedAt: Instant(manifest.CommittedUs),
		Objects:     len(StoredObjects(manifest)),
		DeadWaiting: len(manifest.DeadSections),
		Watermark:   WatermarkText(Watermark(manifest)),
		Splits:      []SplitSummary{},
		Warnings:    InputWarnings(manifest),
		Building:    SummarizeBuild(manifest),
	}
	if s.Finished {
		at := Instant(manifest.FinishedUs)
		s.FinishedAt = &at
	}
	for _, o := range manifest.Operators {
		for _, u := range o.Unknown {
			s.UnknownFields = append(s.UnknownFields, UnknownField{o.Name, u.Name, u.Records})
		}
	}
	for src, sp := range Splits(manifest) {
		s.Splits = append(s.Splits, SplitSummary{
			src.Name, sp.Id, sp.Rows, sp.Dead, sp.Position, WatermarkText(WatermarkOf(sp)), sp.Done, sp.Ended,
			sp.Problem,
		})
	}
	// One manifest entry can cover several partitions, so the entries cannot simply be counted.
	for _, st := range manifest.Stages {
		s.Partitions += CountOf(st)
	}
	for range References(manifest) {
		s.References++
	}
	for _, o := range manifest.Outputs {
		if o.Closed {
			s.OutputsWaiting++
		} else {
			s.OutputsOpen++
		}
	}
	// Partitions share segments. Summing the references would count a shared segment repeatedly.
	for _, x := range spansOf(manifest) {
		s.Bytes += x.length
	}
	return s
}

// TableSize is the size of a table in all segments. Rows counts puts and deletes.
type TableSize struct{ Bytes, Rows int64 }

// segmentAddress identifies a segment, which several partitions may reference.
type segmentAddress struct {
	object uint32
	offset int64
}

// TableSizes returns the size of each state table, counting shared segments once.
func TableSizes(manifest *pb.Manifest) map[string]TableSize {
	seen, out := map[segmentAddress]bool{}, map[string]TableSize{}
	for _, r := range References(manifest) {
		if at := (segmentAddress{r.Object, r.Offset}); !seen[at] {
			seen[at] = true
			out[r.Table] = TableSize{out[r.Table].Bytes + r.Length, out[r.Table].Rows + r.Rows}
		}
	}
	return out
}

// CompactedRows returns the rows in the oldest sorted runs of each operator's tables, by the name of
// the operator. Unlike TableSizes, it does not rise with updates and fall with each compaction, but it
// omits the rows that were added since the last full compaction.
func CompactedRows(manifest *pb.Manifest) map[string]int64 {
	counted, byTable := map[segmentAddress]bool{}, map[string]int64{}
	for _, stage := range manifest.GetStages() {
		for _, p := range stage.Partitions {
			oldest := map[string][]*pb.Reference{}
			for _, r := range p.Refs {
				overlaps := func(older *pb.Reference) bool { return older.Lo < r.Hi && r.Lo < older.Hi }
				if slices.ContainsFunc(oldest[r.Table], overlaps) {
					continue
				}
				oldest[r.Table] = append(oldest[r.Table], r)
				if r.Span > 0 { // A compaction may have replaced the rest of the segment.
					byTable[r.Table] += int64(float64(r.Rows) * ShareOf(r))
				} else if at := (segmentAddress{r.Object, r.Offset}); !counted[at] {
					counted[at] = true
					byTable[r.Table] += r.Rows
				}
			}
		}
	}
	rows := map[string]int64{}
	for _, t := range manifest.GetTables() {
		rows[t.Operator] += byTable[t.Name]
	}
	return rows
}

// StateBytes returns the size of the keyed state.
func StateBytes(manifest *pb.Manifest) (n int64) {
	for _, t := range TableSizes(manifest) {
		n += t.Bytes
	}
	return n
}

// WatermarkText formats a watermark as Instant does. It returns nil for base.NoTime.
func WatermarkText(watermark base.Time) *string {
	if watermark == base.NoTime {
		return nil
	}
	t := Instant(int64(watermark))
	return &t
}

// maxInstant is EndOfInput in microseconds.
const maxInstant = 253402300799_999999

// Instant formats Unix microseconds as RFC 3339 in UTC, clamped to EndOfInput.
func Instant(us int64) string {
	if us > maxInstant {
		return EndOfInput
	}
	return base.Time(us).UTC().Format(time.RFC3339Nano)
}
