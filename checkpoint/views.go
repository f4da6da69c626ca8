package checkpoint

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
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

// InPlaceTerm returns the term of a view that has one stored row for each key, without a suffix. An update then
// keeps the key under which segments and the view's log have the row.
func InPlaceTerm() *pb.Term { return &pb.Term{Name: "updates", Value: "in place"} }

// UpdatesInPlace reports whether the table of a view has InPlaceTerm.
func UpdatesInPlace(t *pb.Table) bool {
	return slices.ContainsFunc(t.Terms, func(term *pb.Term) bool { return proto.Equal(term, InPlaceTerm()) })
}
