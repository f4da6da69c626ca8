package debezium

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/infer"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// sample accumulates evidence from JSON messages.
type sample struct {
	Options
	declared         []arrow.Field
	byName           map[string]int // the indices of declared
	events           *eventReader
	value, key       envelope // of upserts
	valueRow, keyRow jsontext.Outline
	rows, keys       *infer.Sample
	typed            map[string]arrow.DataType // from schemas, which take precedence
	encodings        map[string]string
	table, row       []byte // of the first event that names its table
	conflict, reason error  // reason is why the last unusable message was skipped
}

// infer completes the declared columns, which may be empty, and returns their encodings.
func (o Options) infer(ctx context.Context, req connectors.DescribeRequest, t formats.Topic, declared []arrow.Field,
	sampler Sampler) ([]arrow.Field, map[string]string, error) {
	s := &sample{
		Options:   o,
		declared:  declared,
		byName:    map[string]int{},
		rows:      infer.New(),
		keys:      infer.New(),
		typed:     map[string]arrow.DataType{},
		encodings: map[string]string{},
	}
	for i, f := range declared {
		s.byName[f.Name] = i
	}
	s.events = newEventReader(o.Format, t, s.declaredColumn)
	s.valueRow.Classify, s.keyRow.Classify = s.declaredColumn, s.declaredColumn
	s.rows.Schemaless, s.rows.Members = req.Schemaless, req.JSONMembers
	if err := sampler(func(r Record) { s.observe(ctx, r) }); err != nil {
		return nil, nil, err
	}
	fields := declared
	if len(declared) == 0 {
		fields = s.fields()
	}
	const declare = "declare the table's columns"
	switch {
	case s.conflict != nil:
	case len(fields) == 0 && s.reason != nil:
		s.conflict = fmt.Errorf("infer the columns of %s from a message: %w", t.Name, s.reason)
	case len(fields) == 0:
		s.conflict = fmt.Errorf("infer the columns of %s: %w: %s", t.Name, connectors.ErrNoInput, declare)
	case len(declared) == 0 && len(fields) > infer.MaxColumns:
		s.conflict = fmt.Errorf("the rows of %s have more than %d fields: %s", t.Name, infer.MaxColumns, declare)
	}
	var inferred []string
	for _, f := range fields {
		if len(declared) == 0 {
			inferred = append(inferred, f.Name+": "+types.Name(f.Type))
		} else if e := s.encodings[f.Name]; e != "" && o.Encodings[f.Name] == "" {
			inferred = append(inferred, f.Name+": encoded as "+e)
		}
	}
	if req.Notice != nil && len(inferred) > 0 && s.conflict == nil {
		req.Notice(fmt.Sprintf("Types inferred from %s, and kept for this run: %s.", t.Name,
			strings.Join(inferred, ", ")))
	}
	return fields, s.encodings, base.WithKind(base.Invalid, s.conflict)
}

// declaredColumn returns the index of the declared column that reads a member, or -1.
func (s *sample) declaredColumn(name []byte) int {
	if i, ok := s.byName[string(name)]; ok {
		return i
	}
	return slices.IndexFunc(s.declared, func(f arrow.Field) bool { return formats.Reads(f, text.UnsafeString(name)) })
}

func (s *sample) observe(ctx context.Context, r Record) {
	if len(r.Value) == 0 || !text.ValidUTF8(r.Value) {
		return
	}
	row, schema, err := s.read(ctx, r.Value)
	if errors.Is(err, errMongoDB) {
		s.conflict = errors.New("a message cannot be read: " + explain(errMongoDB))
	} else if err != nil {
		s.reason = err
	} else if row != nil {
		s.observeRow(s.rows, row, schema)
		s.observeKey(r.Key)
	}
}

// read returns the new row of a message, or nil if it has none.
func (s *sample) read(ctx context.Context, message []byte) (*jsontext.Outline, *Schema, error) {
	if s.Upserts {
		row, schema, err := s.value.unwrap(message)
		if err != nil || !s.valueRow.Split(row) {
			return nil, nil, err
		}
		return &s.valueRow, schema, nil
	}
	e := s.events
	_, err := e.read(ctx, message)
	s.checkTable(e.sourceMember("table").JSON, e.after.JSON)
	if !e.after.isObject() {
		return nil, nil, err
	}
	return &e.newRow.outline, e.schema.child("after"), err
}

// checkTable detects a mix of tables, whose rows would overwrite each other. It allows the shards or
// partitions of one table, even if some have more columns.
func (s *sample) checkTable(table, row []byte) {
	exceeds := func(a, b []byte) bool {
		for name := range jsontext.Children(a) {
			if member(b, string(name)) == nil {
				return true
			}
		}
		return false
	}
	switch {
	case table == nil || !isObject(row):
	case s.table == nil:
		s.table, s.row = slices.Clone(table), slices.Clone(row)
	case !slices.Equal(table, s.table) && exceeds(row, s.row) && exceeds(s.row, row):
		s.conflict = fmt.Errorf("the events belong to the tables %.60s and %.60s, but a source reads one table: "+
			"give each table its own topic or files", s.table, table)
	}
}

// observeKey infers key columns, which the values of a compacted topic may lack.
func (s *sample) observeKey(key []byte) {
	if !s.Upserts || key == nil {
		return
	}
	m, schema, err := s.key.unwrap(key)
	if err != nil {
		m = jsontext.AppendJSONString(nil, string(key))
	}
	if !isObject(m) {
		m, schema = append(append(appendName([]byte("{"), s.Key[0]), m...), '}'), &Schema{Values: schema}
	}
	if s.keyRow.Split(m) {
		s.observeRow(s.keys, &s.keyRow, schema)
	}
}

func (s *sample) observeRow(into *infer.Sample, row *jsontext.Outline, schema *Schema) {
	if len(s.declared) == 0 {
		s.observeTypes(into, row, schema)
		return
	}
	// Only the encodings of the declared columns are left to decide.
	for k := range row.Len() {
		i, value := row.Tag(k), row.Value(k)
		if i < 0 || isUnavailable(value) {
			continue
		}
		if field := schema.child(text.UnsafeString(row.Name(k))); field == nil || field.Name == "" {
			s.observeEncoding(s.declared[i].Name, value, s.declared[i].Type)
		}
	}
}

func (s *sample) observeTypes(into *infer.Sample, row *jsontext.Outline, schema *Schema) {
	object := []byte("{")
	for k := range row.Len() {
		name, value := string(row.Name(k)), row.Value(k)
		if isUnavailable(value) {
			value = []byte("null")
		}
		field := schema.child(name)
		if field != nil {
			s.widen(name, field.columnType())
		}
		_, _, ok := variableDecimal(value)
		if ok && ((field == nil && !s.Upserts) || types.IsNumeric(field.columnType())) {
			s.widen(name, types.Numeric)
		}
		object = append(append(appendName(object, name), value...), ',')
	}
	into.JSON(jsontext.Close(object, '}'))
}

// widen records the type of a column. A later schema wins, but a decimal never loses digits.
func (s *sample) widen(name string, latest arrow.DataType) {
	t := latest
	if was := s.typed[name]; was != nil && isDecimal(was) && isDecimal(t) {
		t = types.Numeric
		if types.Precision(was) > 0 && types.Precision(latest) > 0 {
			scale := max(types.MaxScale(was), types.MaxScale(latest))
			t = decimalType(max(wholeDigits(was), wholeDigits(latest))+scale, scale)
		}
	}
	s.typed[name] = t
}

func wholeDigits(t arrow.DataType) int32 { return types.Precision(t) - types.MaxScale(t) }

// observeEncoding records the encoding that a value suggests. The finest unit wins, because small
// values occur in any unit.
func (s *sample) observeEncoding(name string, value []byte, t arrow.DataType) {
	switch n, isInteger := integer(value); {
	case value[0] == '[' && t.ID() == arrow.LIST:
		for _, element := range jsontext.Children(value) {
			s.observeEncoding(name, element, types.Children(t)[0])
		}
	case value[0] == '"' && types.IsNumeric(t):
		content := jsontext.Unquote(value)
		e := decimalEncoding(content)
		numberAsString := e == asString && isNumber(content)
		firstBase64 := e == asBase64 && s.encodings[name] == ""
		if numberAsString || firstBase64 {
			s.encodings[name] = e
		}
	case isInteger && isTemporal(t) && !isDate(t):
		if unit, was := likelyUnit(n, t), s.encodings[name]; unit != "" && (was == "" || units[unit] < units[was]) {
			s.encodings[name] = unit
		}
	}
}

func (s *sample) fields() []arrow.Field {
	values := s.rows.Fields()
	fields := append(slices.DeleteFunc(s.keys.Fields(), func(f arrow.Field) bool {
		return !slices.Contains(s.Key, f.Name) || indexOf(values, f.Name) >= 0
	}), values...)
	for i, f := range fields {
		if t := s.typed[f.Name]; t != nil {
			fields[i].Type = t
		}
	}
	return fields
}
