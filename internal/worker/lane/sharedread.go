package lane

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// sharedRead holds the options of a reader whose rows serve several twin sources.
type sharedRead struct {
	host         *sourceInput  // the twin whose description of the input covers the others
	schema       *arrow.Schema // the columns that any twin reads
	dictionaries bool
	eventTime    bool
	timeColumn   string
	isUniform    bool // each twin reads all of schema
}

// shareReads sets sourceInput.shared. Twins cannot share a reader if they have inferred different types for a
// column, or know it by different names.
func shareReads(inputs []*sourceInput) {
	for _, in := range inputs {
		if in.twins == "" || in.shared != nil {
			continue
		}
		var best []*sourceInput
		var host *sourceInput
		for _, candidate := range inputs {
			covered := slices.DeleteFunc(slices.Clone(inputs), func(x *sourceInput) bool {
				return x.twins != in.twins || x.shared != nil || !candidate.covers(x)
			})
			if candidate.twins == in.twins && slices.Contains(covered, in) && len(covered) > len(best) {
				host, best = candidate, covered
			}
		}
		if len(best) > 1 {
			shared := newSharedRead(host, best)
			for _, x := range best {
				x.shared = shared
			}
		}
	}
}

// covers reports whether a reader that has the description of in can return all columns that a twin reads.
func (in *sourceInput) covers(twin *sourceInput) bool {
	if in.described == nil || twin.described == nil {
		return false
	}
	own, others := connectors.IdentityOf(in.described), connectors.IdentityOf(twin.described)
	for _, f := range twin.requested().Fields() {
		has, ok := in.described.FieldsByName(f.Name)
		id, _ := own.IDOf(f.Name)
		otherID, _ := others.IDOf(f.Name)
		if !ok || id != otherID || !hasFieldsOf(has[0].Type, f.Type) {
			return false
		}
	}
	return true
}

// hasFieldsOf reports whether two types are equal, except that the structs of wide may have more fields.
func hasFieldsOf(wide, narrow arrow.DataType) bool {
	switch n := narrow.(type) {
	case *arrow.StructType:
		w, ok := wide.(*arrow.StructType)
		return ok && !slices.ContainsFunc(n.Fields(), func(f arrow.Field) bool {
			has, ok := w.FieldByName(f.Name)
			return !ok || !hasFieldsOf(has.Type, f.Type)
		})
	case arrow.ListLikeType:
		return wide.ID() == n.ID() && slices.EqualFunc(types.Children(wide), types.Children(n), hasFieldsOf)
	}
	return arrow.TypeEqual(wide, narrow)
}

func newSharedRead(host *sourceInput, twins []*sourceInput) *sharedRead {
	r := &sharedRead{host: host, dictionaries: true}
	for _, in := range twins {
		r.dictionaries = r.dictionaries && in.dictionaries
		r.eventTime = r.eventTime || len(in.assigners) > 0
		r.timeColumn = cmp.Or(r.timeColumn, in.timeColumn())
	}
	var fields []arrow.Field
	for _, whole := range host.described.Fields() {
		var read []arrow.Field
		for _, in := range twins {
			f, _ := in.requested().FieldsByName(whole.Name)
			read = append(read, f...)
		}
		// If the twins use different fields of a struct, each prunes it for itself.
		if slices.ContainsFunc(read, func(f arrow.Field) bool { return !f.Equal(read[0]) }) {
			fields = append(fields, whole)
		} else if len(read) > 0 {
			fields = append(fields, read[0])
		}
	}
	r.schema = arrow.NewSchema(fields, new(host.requested().Metadata()))
	r.isUniform = !slices.ContainsFunc(twins, func(in *sourceInput) bool { return !in.requested().Equal(r.schema) })
	return r
}

// widen adapts the request of one twin. The twins filter differently, so nothing is pushed down.
func (r *sharedRead) widen(req connectors.OpenRequest) connectors.OpenRequest {
	req.Schema, req.Columns, req.Described = r.schema, r.host.columns, r.host.described
	req.Dictionaries = r.dictionaries
	req.EventTime, req.TimeColumn = r.eventTime, r.timeColumn
	req.Predicate, req.Excludes = nil, nil
	return req
}

// sharesReads reports whether the split's reader returns the columns of its twins too.
func (s *activeSplit) sharesReads() bool { return s.in.shared != nil && !s.alone }

// mayConcernOneTwin reports whether a shared read may have failed because of a column that only some
// twins read, as when it is damaged. Each twin must then repeat the read with its own columns.
func (s *activeSplit) mayConcernOneTwin(chunk connectors.Chunk, err error) bool {
	if !s.sharesReads() || s.in.shared.isUniform {
		return false
	}
	if aside, ok := errors.AsType[*connectors.SetAside](err); ok {
		return !aside.Interrupted
	}
	if err != nil {
		return base.KindOf(err) == base.Invalid && !errors.As(err, new(*connectors.Lost))
	}
	if s.in.normalized() { // Its bad records have bad keys, which all twins read.
		return false
	}
	isLostToAll := func(bad connectors.BadRecord) bool { return bad.Column != "" && !s.in.mayBeUsable(bad) }
	return slices.ContainsFunc(chunk.Bad, isLostToAll)
}

// narrow returns the part of a chunk that one twin reads. The caller must release the rows of both.
func (r *sharedRead) narrow(chunk connectors.Chunk, in *sourceInput) connectors.Chunk {
	if in.timeColumn() != r.timeColumn {
		chunk.NotBefore = time.Time{}
	}
	if chunk.Rows == nil {
		return chunk
	}
	var fields []arrow.Field
	var columns []arrow.Array
	moved := map[int]int{}
	for _, f := range in.requested().Fields() {
		i := r.schema.FieldIndices(f.Name)[0]
		moved[i] = len(fields)
		fields, columns = append(fields, chunk.Rows.Schema().Field(i)), append(columns, chunk.Rows.Column(i))
	}
	chunk.Rows = array.NewRecordBatch(arrow.NewSchema(fields, nil), columns, chunk.Rows.NumRows())
	chunk.Changes.Gaps = maps.Clone(chunk.Changes.Gaps)
	for row, all := range chunk.Changes.Gaps {
		var own connectors.Gaps
		for _, column := range all.Omitted {
			if at, ok := moved[column]; ok {
				own.Omitted = append(own.Omitted, at)
			}
		}
		for _, invalid := range all.Invalid {
			if len(invalid.Columns) == 0 || slices.ContainsFunc(invalid.Columns, in.schema.HasField) {
				own.Invalid = append(own.Invalid, invalid)
			}
		}
		chunk.Changes.Gaps[row] = own
	}
	return chunk
}
