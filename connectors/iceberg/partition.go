package iceberg

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
)

var transformCall = regexp.MustCompile(`^(\w+)\(\s*(?:(\d+)\s*,\s*)?([^()]+?)\s*\)$`)

// parseSpec parses Sink.PartitionBy. storedName translates the name of a column in the job to that in schema.
func parseSpec(terms []string, schema *ice.Schema, storedName func(string) string) (*ice.PartitionSpec, error) {
	var options []ice.PartitionOption
	for _, term := range terms {
		function, column := "identity", strings.TrimSpace(term)
		if m := transformCall.FindStringSubmatch(column); m != nil {
			function, column = strings.ToLower(m[1]), m[3]
			if m[2] != "" {
				function += "[" + m[2] + "]"
			}
		}
		transform, err := ice.ParseTransform(function)
		if _, unknown := transform.(ice.UnknownTransform); err != nil || unknown {
			return nil, invalidf("partition by %s: write a column c, or year(c), month(c), day(c), hour(c), "+
				"bucket(n, c) or truncate(n, c)", term)
		}
		source, ok := schema.FindFieldByName(storedName(column))
		if !ok {
			source, ok = schema.FindFieldByNameCaseInsensitive(column)
		}
		if !ok {
			return nil, invalidf("partition by %s: the rows have no column %q", term, column)
		}
		if !transform.CanTransform(source.Type) {
			return nil, invalidf("partition by %s: it does not apply to the type %s", term, source.Type)
		}
		name, err := ice.GeneratePartitionFieldName(schema,
			ice.PartitionField{SourceIDs: []int{source.ID}, Transform: transform})
		if err != nil {
			return nil, invalidf("partition by %s: %w", term, err)
		}
		options = append(options, ice.AddPartitionFieldBySourceID(source.ID, name, transform, schema, nil))
	}
	spec, err := ice.NewPartitionSpecOpts(options...)
	if err != nil {
		return nil, invalidf("partition by %s: %w", strings.Join(terms, ", "), err)
	}
	return &spec, nil
}

// checkSpec returns an error if terms are given, and the table is partitioned in another way.
func checkSpec(terms []string, t table.Metadata, storedName func(string) string) error {
	if terms == nil {
		return nil
	}
	wanted, err := parseSpec(terms, t.CurrentSchema(), storedName)
	if err != nil {
		return err
	}
	stored := t.PartitionSpec()
	describe := func(spec *ice.PartitionSpec) (all []string) {
		for _, f := range spec.Fields() {
			column, _ := t.CurrentSchema().FindColumnName(f.SourceID())
			all = append(all, fmt.Sprintf("%s(%s)", f.Transform, column))
		}
		return all
	}
	if !slices.Equal(describe(wanted), describe(&stored)) {
		return invalidf("the table is partitioned by %v, not by %v: omit partition_by to follow the table, change "+
			"its partitioning with another engine, or write to a new table", describe(&stored), describe(wanted))
	}
	return nil
}

// partition identifies a partition.
type partition struct {
	spec   int32
	key    string      // equal for equal values
	values map[int]any // by ID of the partition field
}

func partitionOf(f ice.DataFile) partition {
	values := f.Partition()
	return partition{f.SpecID(), fmt.Sprintf("%d %#v", f.SpecID(), values), values}
}

// partitioner assigns rows to the partitions of a table.
type partitioner struct {
	spec   int32
	fields []partitionField
}

type partitionField struct {
	ice.PartitionField
	path []int // of the source in the columns and their struct fields; nil if the rows lack it
	typ  ice.Type
}

// apply transforms a value that is not null.
func (f partitionField) apply(v types.Value) ice.Optional[ice.Literal] {
	if f.Transform == (ice.HourTransform{}) { // the hour of infinity would overflow, and change its sign
		const hour = int64(time.Hour / time.Microsecond)
		v.Int = min(max(v.Int, math.MinInt32*hour), math.MaxInt32*hour)
	}
	return f.Transform.Apply(ice.Optional[ice.Literal]{Val: literalOf(f.typ, v), Valid: true})
}

func newPartitioner(t table.Metadata, columns *arrow.Schema) (partitioner, error) {
	spec := t.PartitionSpec()
	p := partitioner{spec: int32(spec.ID())}
	for _, f := range spec.Fields() {
		if _, unknown := f.Transform.(ice.UnknownTransform); unknown {
			return p, invalidf("the table has the unknown partition transform %s", f.Transform)
		}
		t, _ := t.CurrentSchema().FindTypeByID(f.SourceID())
		p.fields = append(p.fields, partitionField{f, pathOf(columns.Fields(), f.SourceID()), t})
	}
	return p, nil
}

// pathOf returns the indices that lead to a field through structs, or nil.
func pathOf(fields []arrow.Field, id int) []int {
	for i, f := range fields {
		if scan.FieldID(f) == id {
			return []int{i}
		}
		if s, ok := f.Type.(*arrow.StructType); ok {
			if rest := pathOf(s.Fields(), id); rest != nil {
				return append([]int{i}, rest...)
			}
		}
	}
	return nil
}

// split groups rows by partition, and keeps their order.
func (p partitioner) split(columns []arrow.Array, rows []int32) (partitions []partition, groups [][]int32, err error) {
	sources := make([]vector.Vector, len(p.fields))
	for k, f := range p.fields {
		c := batch.Nulls(types.Int64, columns[0].Len())
		for depth, i := range f.path {
			outer := c
			if depth == 0 {
				c = columns[i]
				c.Retain()
			} else {
				c = vector.Field(outer, i)
			}
			outer.Release()
		}
		defer c.Release()
		sources[k] = vector.Of(c)
	}
	index, results := map[string]int{}, make([]ice.Optional[ice.Literal], len(p.fields))
	var key []byte
	for _, row := range rows {
		key = key[:0]
		for k, f := range p.fields {
			results[k].Valid = false
			if !sources[k].IsNull(int(row)) {
				results[k] = f.apply(sources[k].Value(int(row)))
			}
			if key, err = appendResult(key, results[k]); err != nil {
				return nil, nil, err
			}
		}
		at, known := index[string(key)]
		if !known {
			at, index[string(key)] = len(groups), len(groups)
			partitions, groups = append(partitions, p.partition(string(key), results)), append(groups, nil)
		}
		groups[at] = append(groups[at], row)
	}
	return partitions, groups, nil
}

func appendResult(key []byte, result ice.Optional[ice.Literal]) ([]byte, error) {
	if !result.Valid {
		return types.AppendNullElement(key), nil
	}
	encoded, err := result.Val.MarshalBinary()
	return types.AppendElement(key, types.Binary, types.Value{Bytes: string(encoded)}), err
}

func (p partitioner) partition(key string, results []ice.Optional[ice.Literal]) partition {
	values := map[int]any{}
	for k, f := range p.fields {
		values[f.FieldID] = nil
		if results[k].Valid {
			values[f.FieldID] = results[k].Val.Any()
		}
		if s, ok := values[f.FieldID].(string); ok {
			values[f.FieldID] = strings.Clone(s) // it would pin the batch
		}
	}
	return partition{p.spec, key, values}
}

// literalOf returns a value of a column with a type that a sink can write. A string aliases the column.
func literalOf(t ice.Type, v types.Value) ice.Literal {
	switch t := t.(type) {
	case ice.BooleanType:
		return ice.BoolLiteral(v.Int != 0)
	case ice.Int32Type:
		return ice.Int32Literal(v.Int)
	case ice.Float32Type:
		return ice.Float32Literal(v.Float)
	case ice.Float64Type:
		return ice.Float64Literal(v.Float)
	case ice.DecimalType:
		return ice.DecimalLiteral{Val: v.Decimal, Scale: t.Scale()}
	case ice.DateType:
		return ice.DateLiteral(v.Int)
	case ice.TimeType:
		return ice.TimeLiteral(v.Int)
	case ice.TimestampType, ice.TimestampTzType:
		return ice.TimestampLiteral(v.Int)
	case ice.StringType:
		return ice.StringLiteral(v.Bytes)
	case ice.UUIDType:
		return ice.UUIDLiteral([]byte(v.Bytes))
	case ice.BinaryType:
		return ice.BinaryLiteral(v.Bytes)
	}
	return ice.Int64Literal(v.Int)
}
