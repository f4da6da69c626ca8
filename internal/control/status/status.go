// Package status defines the job status that sabot status and the web UI display.
package status

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
)

// Job is the status of a job. Durations are in seconds, and unknown numbers are null.
type Job struct {
	Job            string                     `json:"job"`
	Run            string                     `json:"run"`
	Term           uint64                     `json:"term"`
	Epoch          uint64                     `json:"epoch"`
	CommitAge      float64                    `json:"commit_age_seconds"`
	CommitInFlight float64                    `json:"commit_under_way_seconds"` // 0: no commit is in flight
	RowsRead       int64                      `json:"rows_read"`                // as of the last checkpoint, like the next five
	RowsLate       int64                      `json:"rows_late"`
	RowsDead       int64                      `json:"rows_dead"`
	RowsLost       int64                      `json:"rows_lost,omitempty"`
	RowsFailing    int64                      `json:"rows_failing,omitempty"`
	Watermark      *string                    `json:"watermark"`
	Ended          bool                       `json:"ended"`
	ExchangeBytes  int64                      `json:"bytes_between_workers"`
	Moving         bool                       `json:"moving"` // splits and partitions are being reassigned
	Stuck          []string                   `json:"stuck"`
	Slow           []string                   `json:"slow"`
	HotKeys        []string                   `json:"hot_keys,omitempty"`
	Warnings       []string                   `json:"warnings,omitempty"` // about input files and mirrored tables
	Mirrors        []mirrors.Mirror           `json:"mirrors,omitempty"`
	Results        []checkpoint.ResultSummary `json:"results,omitempty"`
	Building       *checkpoint.BuildSummary   `json:"building,omitempty"`
	RetainedLogs   []RetainedLog              `json:"retained_logs,omitempty"`
	Workers        []Worker                   `json:"workers"`
	Splits         []Split                    `json:"splits"`
	Partitions     []Partition                `json:"partitions"`

	health.Report
	FromBucket bool `json:"from_bucket,omitempty"` // no coordinator has responded

	CommittedUs int64 `json:"-"` // time of the last commit, in microseconds
}

// RetainedLog is a log that another system keeps for a source, as for a replication slot.
type RetainedLog struct {
	Source string `json:"source"`
	Holder string `json:"holder"`
	Bytes  int64  `json:"bytes"`
	Limit  int64  `json:"limit_bytes,omitempty"` // at which the system discards it
}

// Worker is the status of a worker.
type Worker struct {
	Name          string   `json:"name"`
	ID            string   `json:"id"`
	HasGroup      bool     `json:"has_group"`
	Group         uint32   `json:"group"`
	Leaving       bool     `json:"leaving"`
	Splits        int      `json:"splits"` // unfinished splits
	Partitions    int      `json:"partitions"`
	StateBytes    int64    `json:"state_bytes"`
	LagRows       *int64   `json:"lag_rows"` // lower bound
	Lag           *float64 `json:"lag_seconds"`
	Busy          *float64 `json:"busy"`    // of the busiest lane
	Blocked       *float64 `json:"blocked"` // of the lane with the most backpressure
	Queue         *float64 `json:"queue"`   // of the fullest input queue
	Unsent        int64    `json:"unsent_bytes"`
	HeartbeatAge  float64  `json:"heard_of_seconds"`
	LoadAge       *float64 `json:"load_age_seconds"`
	Snapshot      uint64   `json:"cut"` // open snapshot; 0: none
	SnapshotPhase string   `json:"cut_phase"`
	SnapshotFor   float64  `json:"cut_seconds"`
	Outage        string   `json:"trouble"`
	OutageFor     float64  `json:"trouble_seconds"`
	Ended         bool     `json:"ended"` // all its input is read
	Lanes         []Lane   `json:"lanes"`
}

// Lane is the load of a goroutine that runs the operators of a stage.
type Lane struct {
	Stage     uint32  `json:"stage"`
	Lane      uint32  `json:"lane"`
	Busy      float64 `json:"busy"`
	Blocked   float64 `json:"blocked"`
	Throttled float64 `json:"throttled"`
	Queue     float64 `json:"queue"`
	Watermark *string `json:"watermark"`
	// Operators is each operator's fraction of the lane's time, excluding downstream operators.
	Operators map[string]float64 `json:"operators,omitempty"`
}

// Split is the progress of a split.
type Split struct {
	Source    string   `json:"source"`
	ID        string   `json:"id"`
	Worker    string   `json:"worker"` // empty if unassigned
	Rows      int64    `json:"rows"`
	LagRows   *int64   `json:"lag_rows"`
	LagBytes  *int64   `json:"lag_bytes"`
	Lag       *float64 `json:"lag_seconds"`
	Watermark *string  `json:"watermark"`
	Ended     bool     `json:"ended"`
	Idle      bool     `json:"idle"`
	Stalled   float64  `json:"still_seconds"` // time since its rows or watermark last changed
}

// Partition describes a range of adjacent partitions in a stage.
type Partition struct {
	Stage      uint32  `json:"stage"`
	Partition  int     `json:"partition"`  // number of the first partition
	Partitions int     `json:"partitions"` // count of adjacent partitions of one worker that are stored together
	Lo         uint64  `json:"lo"`
	Hi         uint64  `json:"hi"`
	Worker     string  `json:"worker"`    // empty if unassigned
	Watermark  *string `json:"watermark"` // as of the last checkpoint, like the following fields
	StateBytes int64   `json:"state_bytes"`
	Segments   int     `json:"segments"`
}
