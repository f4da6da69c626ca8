package checkpoint

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ViewKind is the kind of table that holds the rows of a materialized view.
const ViewKind = string(plan.KindView)

// IndexKind is the kind of table that holds an index of a materialized view.
const IndexKind = string(plan.KindIndex)

// IsPublished reports whether queries read a table: it is a materialized view, or an index of one.
func IsPublished(t *pb.Table) bool { return t.Kind == ViewKind || t.Kind == IndexKind }

// SegmentTable returns the name of the table whose segments hold the rows of t. That is t itself,
// unless it is a view that shares the groups of an aggregation.
func SegmentTable(t *pb.Table) string {
	if t.Groups != nil {
		return t.Groups.Table.GetName()
	}
	return t.Name
}

// holdViews runs before a checkpoint is applied. If the checkpoint is the first one inside a source
// transaction, it keeps the current segments of all views and indexes for readers, until the
// transaction is complete.
//
// Delaying the checkpoint instead would stall a job under backpressure.
func holdViews(manifest *pb.Manifest, partial bool) {
	if !partial {
		manifest.Held = nil
	}
	if !partial || manifest.Held != nil {
		return
	}
	manifest.Held = &pb.HeldViews{Epoch: manifest.Epoch, CommittedUs: manifest.CommittedUs}
	isView, hasViews := map[string]bool{}, map[uint32]bool{}
	for _, t := range manifest.Tables {
		if IsPublished(t) {
			isView[SegmentTable(t)], hasViews[t.Stage] = true, true
		}
	}
	for _, st := range manifest.Stages {
		if hasViews[st.Id] {
			held := stageWith(st.Id, st.Partitions, func(table string) bool { return isView[table] })
			manifest.Held.Stages = append(manifest.Held.Stages, held)
		}
	}
}

// ViewPartitions returns the partitions from which readers take the rows of a view. They reflect whole
// source transactions. If the manifest has no such rows, the error is of kind Retry.
func ViewPartitions(manifest *pb.Manifest, stage uint32) ([]*pb.Partition, error) {
	if manifest.Held == nil {
		return StageOf(manifest, stage).GetPartitions(), nil
	}
	if st := find(manifest.Held.Stages, func(s *pb.Stage) bool { return s.Id == stage }); st != nil {
		return st.Partitions, nil
	}
	return nil, base.WithKind(base.Retry, fmt.Errorf("job %s was changed in the middle of a source transaction: "+
		"its views can be read once it has committed the rest", manifest.Job))
}

// InPlaceTerm returns the term of a view that has one stored row for each key, without a suffix. An update then
// keeps the key under which segments and the view's log have the row.
func InPlaceTerm() *pb.Term { return &pb.Term{Name: "updates", Value: "in place"} }

// UpdatesInPlace reports whether the table of a view has InPlaceTerm.
func UpdatesInPlace(t *pb.Table) bool {
	return slices.ContainsFunc(t.Terms, func(term *pb.Term) bool { return proto.Equal(term, InPlaceTerm()) })
}
