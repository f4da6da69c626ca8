package sabot

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
)

// Calls controls how a job calls the function of LookupFunc.
type Calls struct {
	Keys       int           // maximum number of keys in a call; 0: 100
	Concurrent int           // maximum number of calls at the same time in a process; 0: 8
	Cache      int           // number of keys whose rows are cached in a process; 0: 100,000; negative: none
	MaxAge     time.Duration // for which a cached answer is valid; 0: a minute
}

func (c Calls) withDefaults() Calls {
	for _, d := range []struct {
		v *int
		n int
	}{{&c.Keys, 100}, {&c.Concurrent, 8}, {&c.Cache, 100_000}} {
		if *d.v == 0 {
			*d.v = d.n
		}
	}
	if c.MaxAge == 0 {
		c.MaxAge = time.Minute
	}
	c.Keys, c.Concurrent = max(1, c.Keys), max(1, c.Concurrent)
	return c
}

// LookupFunc returns a table whose rows a Go function finds, for example in a database or by a request to a
// service. It gets distinct keys, and passes each row to found with its key. A key may have any number of
// rows.
//
//	users := sabot.LookupFunc(func(ctx context.Context, ids []int64, found func(int64, user)) error {
//		all, err := client.Users(ctx, ids)
//		for _, u := range all {
//			found(u.ID, u)
//		}
//		return err
//	}, sabot.Calls{MaxAge: time.Hour})
//	clicks.Lookup("users", users, sabot.On("user", "id"))
//
// The columns of the table are the fields of Row. K is the type of the column in On or, for several columns, a
// struct with a field for each. Columns of the key that Row lacks are added; that of a plain K is called key.
//
// Calls that fail with an error of kind Retry, or with a timeout, are repeated. After any other error, the function is
// called again with fewer keys, to find the refused ones. Only their rows become dead letters. Functions are called
// from several goroutines.
func LookupFunc[K comparable, Row any](find func(ctx context.Context, keys []K, found func(K, Row)) error,
	calls Calls) connectors.Table {
	calls = calls.withDefaults()
	return &funcTable[K, Row]{
		find:  find,
		calls: calls,
		slots: make(chan struct{}, calls.Concurrent),
		cache: answerCache[K, Row]{size: calls.Cache, maxAge: calls.MaxAge},
	}
}

// funcTable is a connectors.KeyedTable.
type funcTable[K comparable, Row any] struct {
	find  func(context.Context, []K, func(K, Row)) error
	calls Calls
	slots chan struct{} // one for each running call
	cache answerCache[K, Row]
}

// plainKey gives a key that is no struct the column "key".
type plainKey[K any] struct{ Key K }

func isPlain[K any]() bool { return structs.TypeOf(underlying(reflect.TypeFor[K]())) != nil }

// schemas returns the columns of the key and of the rows.
func (t *funcTable[K, Row]) schemas() (key, rows *arrow.Schema, err error) {
	if t.find == nil {
		return nil, nil, WithKind(Invalid, errors.New("the function is nil"))
	}
	k := reflect.TypeFor[K]()
	if isPlain[K]() {
		k = reflect.TypeFor[plainKey[K]]()
	}
	if key, err = structs.Schema(k); err != nil {
		return nil, nil, WithKind(Invalid, fmt.Errorf("the key of the function: %w", err))
	}
	if rows, err = structs.Schema(reflect.TypeFor[Row]()); err != nil {
		return nil, nil, WithKind(Invalid, fmt.Errorf("the rows of the function: %w", err))
	}
	return key, rows, nil
}

// Describe implements connectors.Table.
func (t *funcTable[K, Row]) Describe(context.Context, connectors.Env) (*arrow.Schema, string, error) {
	key, rows, err := t.schemas()
	if err != nil {
		return nil, "", err
	}
	var fields []arrow.Field
	for _, f := range key.Fields() {
		if !rows.HasField(f.Name) {
			fields = append(fields, f)
		}
	}
	return arrow.NewSchema(append(fields, rows.Fields()...), nil), "", nil
}

// Find implements connectors.KeyedTable.
func (t *funcTable[K, Row]) Find(ctx context.Context, env connectors.Env, keys arrow.RecordBatch, columns *arrow.Schema) (
	connectors.Found, error) {
	ks, err := keysOf[K](keys)
	if err != nil {
		return connectors.Found{}, WithKind(Invalid, err)
	}
	answers := make([][]Row, len(ks))
	missing := t.cache.get(ks, env.Now(), answers)
	bad, err := t.ask(ctx, ks, missing, answers)
	if err != nil {
		return connectors.Found{}, err
	}
	t.cache.put(ks, missing, bad, env.Now(), answers)
	return encodeFound(ks, answers, bad, columns)
}

// keysOf returns the keys in a batch.
func keysOf[K any](keys arrow.RecordBatch) ([]K, error) {
	if !isPlain[K]() {
		return Rows[K](keys)
	}
	if keys.NumCols() != 1 {
		return nil, fmt.Errorf("the function's key type %s stands for one column, but the lookup has %d: use a struct",
			reflect.TypeFor[K](), keys.NumCols())
	}
	f := keys.Schema().Field(0)
	f.Name = "key"
	named := array.NewRecordBatch(arrow.NewSchema([]arrow.Field{f}, nil), keys.Columns(), keys.NumRows())
	defer named.Release()
	wrapped, err := Rows[plainKey[K]](named)
	out := make([]K, len(wrapped))
	for i, k := range wrapped {
		out[i] = k.Key
	}
	return out, err
}

// encodeFound returns the answers as columns.
func encodeFound[K comparable, Row any](ks []K, answers [][]Row, bad map[int32]string, columns *arrow.Schema) (
	connectors.Found, error) {
	out := connectors.Found{Bad: bad}
	rows, err := structs.NewEncoder[Row]()
	if err != nil {
		return out, err
	}
	plain, err := structs.NewEncoder[plainKey[K]]()
	var encoder *structs.Encoder[K]
	if !isPlain[K]() {
		encoder, err = structs.NewEncoder[K]()
	}
	if err != nil {
		return out, err
	}
	for k, answer := range answers {
		for i := range answer {
			rows.Append(&answer[i])
			if encoder != nil {
				encoder.Append(&ks[k])
			} else {
				plain.Append(&plainKey[K]{ks[k]})
			}
			out.Of = append(out.Of, int32(k))
		}
	}
	cols := map[string]arrow.Array{}
	add := func(s *arrow.Schema, all []arrow.Array) {
		for i, c := range all {
			if of := cols[s.Field(i).Name]; of != nil { // the rows have it too
				of.Release()
			}
			cols[s.Field(i).Name] = c
		}
	}
	if encoder != nil {
		add(encoder.Schema(), encoder.Flush())
	} else {
		add(plain.Schema(), plain.Flush())
	}
	add(rows.Schema(), rows.Flush())
	defer func() {
		for _, c := range cols {
			c.Release()
		}
	}()
	used := make([]arrow.Array, columns.NumFields())
	for i, f := range columns.Fields() {
		used[i] = cols[f.Name]
	}
	out.Rows = array.NewRecordBatch(columns, used, int64(len(out.Of)))
	return out, nil
}

// ask calls the function for the missing keys, and adds the rows to their answers. Bad has the keys for which it
// failed.
func (t *funcTable[K, Row]) ask(ctx context.Context, ks []K, missing []int32, answers [][]Row) (
	bad map[int32]string, err error) {
	var calls sync.WaitGroup
	var mu sync.Mutex
	var panicked any
	var find func(part []int32)
	find = func(part []int32) {
		got, p, e := t.call(ctx, ks, part)
		final := e != nil && !isTemporary(e) && ctx.Err() == nil
		// The division of keys into calls depends on the load. The rows of other keys must not depend on it, so look for
		// the refused keys.
		if half := len(part) / 2; p == nil && final && half > 0 {
			find(part[:half])
			find(part[half:])
			return
		}
		mu.Lock()
		defer mu.Unlock()
		switch {
		case p != nil:
			panicked = p
		case final:
			if bad == nil {
				bad = map[int32]string{}
			}
			bad[part[0]] = e.Error()
		case e != nil:
			err = e
		default:
			for _, k := range part {
				answers[k] = got[ks[k]]
			}
		}
	}
	for len(missing) > 0 {
		part := missing[:min(t.calls.Keys, len(missing))]
		missing = missing[len(part):]
		calls.Go(func() { find(part) })
	}
	calls.Wait()
	if panicked != nil {
		panic(panicked) // where the lane expects it
	}
	return bad, err
}

// Repeated calls wait from firstPause to lastPause, and give up after maxCalls.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 5 * time.Second
	maxCalls   = 12
)

// call calls the function for some keys, and again after temporary errors.
func (t *funcTable[K, Row]) call(ctx context.Context, ks []K, part []int32) (got map[K][]Row, panicked any, err error) {
	select {
	case t.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	defer func() { <-t.slots }()
	defer func() {
		if p := recover(); p != nil {
			panicked = fmt.Sprintf("%v\n%s", p, debug.Stack())
		}
	}()
	for n, pause := 1, firstPause; ; n, pause = n+1, min(2*pause, lastPause) {
		keys := make([]K, len(part))
		for i, k := range part {
			keys[i] = ks[k]
		}
		got = map[K][]Row{}
		if err = t.find(ctx, keys, func(k K, r Row) { got[k] = append(got[k], r) }); !isTemporary(err) || ctx.Err() != nil {
			return got, nil, err
		}
		if n == maxCalls {
			return nil, nil, WithKind(Retry, fmt.Errorf("the function has failed %d times: %w", n, err))
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
}

// isTemporary reports whether the same call may succeed later.
func isTemporary(err error) bool {
	var timeout interface{ Timeout() bool }
	return err != nil && (KindOf(err) == Retry || errors.As(err, &timeout) && timeout.Timeout())
}
