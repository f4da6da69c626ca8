package sabot

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// processFunc implements udf.ProcessFunc.
type processFunc[K, In, Out any] struct{ setup func(*Proc[K, In, Out]) }

func (f processFunc[K, In, Out]) Bind(in *arrow.Schema, key []string) (*arrow.Schema, []plan.StateDecl, error) {
	rec := &recorder{}
	h, err := f.open(in, key, rec)
	if err != nil {
		return nil, nil, err
	}
	return h.out.Schema(), rec.decls, nil
}

// Columns returns the names of the input columns that the function reads.
func (f processFunc[K, In, Out]) Columns(in *arrow.Schema) ([]string, error) {
	d, err := structs.NewDecoder[In](in)
	if err != nil {
		return nil, err
	}
	return d.Columns(), nil
}

func (f processFunc[K, In, Out]) Open(in *arrow.Schema, key []string, h udf.Host) (udf.RowHandler, error) {
	p, err := f.open(in, key, h)
	if err != nil {
		return nil, err
	}
	return handler[K, In, Out]{p}, nil
}

// open binds the type parameters to the schema and runs the setup function.
func (f processFunc[K, In, Out]) open(in *arrow.Schema, key []string, h udf.Host) (p *Proc[K, In, Out], err error) {
	p = &Proc[K, In, Out]{host: h, names: map[string]bool{}}
	var inErr, outErr, keyErr error
	p.in, inErr = structs.NewDecoder[In](in)
	p.out, outErr = structs.NewEncoder[Out]()
	p.key, keyErr = keyReader[K](in, key, h, p.fail)
	if err := errors.Join(inErr, outErr, keyErr); err != nil {
		return nil, err
	}
	// State constructors return no error, so they report invalid declarations by panicking.
	defer func() {
		switch v := recover().(type) {
		case nil:
		case setupError:
			err = errors.New(v.text)
		default:
			err = fmt.Errorf("the setup function panicked: %v", v)
		}
	}()
	f.setup(p)
	p.names = nil
	switch {
	case p.onRow == nil && p.onRows == nil:
		return nil, errors.New("the setup function registers no row handler: call OnRow or OnRows")
	case p.onRow != nil && p.onRows != nil:
		return nil, errors.New("the setup function registers two row handlers: call either OnRow or OnRows")
	}
	return p, nil
}

// handler implements udf.RowHandler without adding these methods to Proc's public API.
type handler[K, In, Out any] struct{ *Proc[K, In, Out] }

// Reset implements udf.RowHandler.
func (h handler[K, In, Out]) Reset(columns []arrow.Array) error { return h.in.Reset(columns) }

// Row implements udf.RowHandler.
func (h handler[K, In, Out]) Row(i int) error {
	if err := h.in.Decode(i, &h.row); err != nil {
		return err
	}
	return h.result(h.onRow(h.row))
}

// ByKey implements udf.RowHandler.
func (h handler[K, In, Out]) ByKey() bool { return h.onRows != nil }

// Rows implements udf.RowHandler.
func (h handler[K, In, Out]) Rows(rows []int32, unread func(row int32, reason error)) error {
	h.rows = slices.Grow(h.rows[:0], len(rows))[:len(rows)]
	n := 0
	for _, i := range rows {
		if err := h.in.Decode(int(i), &h.rows[n]); err != nil {
			unread(i, err)
			continue
		}
		n++
	}
	if n == 0 {
		return nil
	}
	return h.result(h.onRows(h.rows[:n]))
}

// Truncate implements udf.RowHandler.
func (h handler[K, In, Out]) Truncate(n int) { h.out.Truncate(n) }

// Flush implements udf.RowHandler.
func (h handler[K, In, Out]) Flush() []arrow.Array { return h.out.Flush() }
