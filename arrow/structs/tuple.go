package structs

import (
	"fmt"
	"reflect"

	"github.com/apache/arrow-go/v18/arrow"
)

// Tuple maps a list of Go types that is known only at run time, such as the parameters of a
// function, to one column each. It is safe for concurrent use.
type Tuple struct {
	Schema *arrow.Schema
	row    reflect.Type // a struct with a field for each type
}

// NewTuple returns an error if a type has no column type.
func NewTuple(of ...reflect.Type) (*Tuple, error) {
	fields := make([]reflect.StructField, len(of))
	for i, t := range of {
		fields[i] = reflect.StructField{Name: fmt.Sprint("Value", i+1), Type: t}
	}
	row := reflect.StructOf(fields)
	schema, err := Schema(row)
	return &Tuple{schema, row}, err
}

// decoder uses struct{} as a placeholder, since a Decoder needs only the address of its row.
func (t *Tuple) decoder(columns []arrow.DataType) (*Decoder[struct{}], error) {
	fields := t.Schema.Fields()
	for i := range fields {
		fields[i].Type = columns[i]
	}
	return newDecoder[struct{}](t.row, arrow.NewSchema(fields, nil))
}

// Check returns an error unless the tuple can be read from columns of the given types.
func (t *Tuple) Check(columns []arrow.DataType) error {
	_, err := t.decoder(columns)
	return err
}

// Reader returns a function that decodes a row of the columns. Its result is valid until its next call.
func (t *Tuple) Reader(columns []arrow.Array) (func(row int) ([]reflect.Value, error), error) {
	row := reflect.New(t.row)
	values, columnTypes := make([]reflect.Value, len(columns)), make([]arrow.DataType, len(columns))
	for i, c := range columns {
		values[i], columnTypes[i] = row.Elem().Field(i), c.DataType()
	}
	d, err := t.decoder(columnTypes)
	if err != nil {
		return nil, err
	}
	return func(i int) ([]reflect.Value, error) {
		return values, d.Decode(i, (*struct{})(row.UnsafePointer()))
	}, d.Reset(columns)
}

// Writer returns the equivalents of Encoder.Append and Encoder.Flush for a new encoder.
func (t *Tuple) Writer() (add func(...reflect.Value) error, flush func() []arrow.Array) {
	e, _ := newEncoder[struct{}](t.row) // NewTuple has checked the type
	row := reflect.New(t.row)
	return func(values ...reflect.Value) error {
		for i, v := range values {
			row.Elem().Field(i).Set(v)
		}
		return e.Append((*struct{})(row.UnsafePointer()))
	}, e.Flush
}
