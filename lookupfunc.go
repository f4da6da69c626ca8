package sabot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Calls configures batching, concurrency and caching for [LookupFunc]. Zero fields use the
// defaults.
type Calls struct {
	Keys       int           // maximum keys per call; defaults to 100
	Concurrent int           // maximum concurrent calls per process; defaults to 8
	Cache      int           // cached keys per process; defaults to 100,000; negative disables caching
	MaxAge     time.Duration // lifetime of a cached result; defaults to one minute
}

func (c Calls) withDefaults() Calls {
	c.Keys, c.Concurrent = max(1, cmp.Or(c.Keys, 100)), max(1, cmp.Or(c.Concurrent, 8))
	c.Cache, c.MaxAge = cmp.Or(c.Cache, 100_000), cmp.Or(c.MaxAge, time.Minute)
	return c
}

// LookupFunc returns a lookup table backed by a Go function, such as a database query or an RPC.
// find receives distinct keys, and calls found once per matching row. A key may have any number of
// rows. find must be safe for concurrent use, but must not call found concurrently.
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
// The table's columns are the fields of Row. K is the type of the [On] column or, for a composite
// key, a struct with one field per column. Key columns that Row lacks are added, and a scalar K is
// named "key".
//
// Timeouts and errors of kind [Retry] are retried with backoff. After any other error, the batch is
// bisected to isolate the failing keys, and only their rows become dead letters.
func LookupFunc[K comparable, Row any](find func(ctx context.Context, keys []K, found func(K, Row)) error,
	calls Calls) connectors.Table {
	calls = calls.withDefaults()
	return &funcTable[K, Row]{
		find:  find,
		calls: udf.NewDispatcher(calls.Keys, calls.Concurrent),
		cache: lookupCache[K, Row]{size: calls.Cache, maxAge: calls.MaxAge},
	}
}

// funcTable is a connectors.KeyedTable.
type funcTable[K comparable, Row any] struct {
	find  func(context.Context, []K, func(K, Row)) error
	calls *udf.Dispatcher
	cache lookupCache[K, Row]
}

// plainKey wraps a scalar key, so that it maps to the column "key".
type plainKey[K any] struct{ Key K }

func isPlain[K any]() bool {
	t := underlying(reflect.TypeFor[K]())
	return structs.TypeOf(t) != nil || t.Kind() == reflect.Array
}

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
func (t *funcTable[K, Row]) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, string, error) {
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
func (t *funcTable[K, Row]) Find(ctx context.Context, req connectors.FindRequest) (connectors.Found, error) {
	ks, err := keysOf[K](req.Keys)
	if err != nil {
		return connectors.Found{}, WithKind(Invalid, err)
	}
	results := make([][]Row, len(ks))
	missing := t.cache.get(ks, req.Now(), results)
	bad, err := t.fetch(ctx, ks, missing, results)
	if err != nil {
		return connectors.Found{}, err
	}
	t.cache.put(ks, missing, bad, req.Now(), results)
	return encodeFound(ks, results, bad, req.Columns)
}

// keysOf decodes a batch of keys.
func keysOf[K any](keys arrow.RecordBatch) ([]K, error) {
	if !isPlain[K]() {
		return Rows[K](keys)
	}
	if keys.NumCols() != 1 {
		return nil, fmt.Errorf("the function's key type %s maps to one column, but the lookup has %d: use a struct",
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

// encodeFound converts lookup results to the requested columns.
func encodeFound[K comparable, Row any](ks []K, results [][]Row, bad map[int32]string, columns *arrow.Schema) (
	connectors.Found, error) {
	out := connectors.Found{Bad: map[int32]string{}}
	maps.Copy(out.Bad, bad)
	rows, err := structs.NewEncoder[Row]()
	if err != nil {
		return out, err
	}
	// Encoders need a struct, so a scalar key is wrapped. For a struct key, the wrapper is unused
	// and its error is discarded.
	plain, err := structs.NewEncoder[plainKey[K]]()
	var encoder *structs.Encoder[K]
	if !isPlain[K]() {
		encoder, err = structs.NewEncoder[K]()
	}
	if err != nil {
		return out, err
	}
	// A key may have any number of matches. It is repeated for each, to keep the columns aligned.
	for k, matches := range results {
		if err := appendAll(rows, matches); err != nil {
			out.Bad[int32(k)] = err.Error()
			continue
		}
		for range matches {
			if encoder != nil {
				err = encoder.Append(&ks[k])
			} else {
				err = plain.Append(&plainKey[K]{ks[k]})
			}
			if err != nil {
				return out, WithKind(Invalid, err)
			}
			out.Of = append(out.Of, int32(k))
		}
	}
	// Collect the columns by name. A field of Row overrides a key field of the same name.
	cols := map[string]arrow.Array{}
	var owned []arrow.Array
	add := func(s *arrow.Schema, all []arrow.Array) {
		owned = append(owned, all...)
		for i, c := range all {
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
		for _, c := range owned {
			c.Release()
		}
	}()
	used := make([]arrow.Array, columns.NumFields())
	for i, f := range columns.Fields() {
		if used[i], err = batch.Project(cols[f.Name], f.Type); err != nil {
			return out, err
		}
		owned = append(owned, used[i])
	}
	out.Rows = array.NewRecordBatch(columns, used, int64(len(out.Of)))
	return out, nil
}

// appendAll encodes either all rows or none.
func appendAll[Row any](e *structs.Encoder[Row], rows []Row) error {
	before := e.Len()
	for i := range rows {
		if err := e.Append(&rows[i]); err != nil {
			e.Truncate(before)
			return err
		}
	}
	return nil
}

// fetch looks up the missing keys in concurrent batches. bad holds the keys that failed
// permanently.
func (t *funcTable[K, Row]) fetch(ctx context.Context, ks []K, missing []int32, results [][]Row) (
	bad map[int32]string, err error) {
	return t.calls.Run(ctx, missing, func(ctx context.Context, part []int32) error {
		keys := make([]K, len(part))
		for i, k := range part {
			keys[i] = ks[k]
		}
		got := map[K][]Row{}
		if err := t.find(ctx, keys, func(k K, r Row) { got[k] = append(got[k], r) }); err != nil {
			return err
		}
		for _, k := range part {
			results[k] = got[ks[k]]
		}
		return nil
	})
}

// lookupCache caches lookup results, including empty results. It approximates LRU with two
// generations: a hit promotes a key to young, and when young is full it replaces old.
type lookupCache[K comparable, Row any] struct {
	size   int
	maxAge time.Duration

	mu         sync.Mutex
	young, old map[K]cachedRows[Row]
}

type cachedRows[Row any] struct {
	rows []Row
	at   time.Time
}

// get fills in the cached results and returns the indices of the missing keys.
func (c *lookupCache[K, Row]) get(keys []K, now time.Time, results [][]Row) (missing []int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, k := range keys {
		a, ok := c.young[k]
		if !ok {
			if a, ok = c.old[k]; ok {
				c.add(k, a)
			}
		}
		if !ok || now.Sub(a.at) > c.maxAge {
			missing = append(missing, int32(i))
			continue
		}
		results[i] = a.rows
	}
	return missing
}

// put caches the results for the missing keys, unless their lookup failed.
func (c *lookupCache[K, Row]) put(keys []K, missing []int32, bad map[int32]string, now time.Time, results [][]Row) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range missing {
		if _, failed := bad[i]; !failed {
			c.add(keys[i], cachedRows[Row]{results[i], now})
		}
	}
}

func (c *lookupCache[K, Row]) add(k K, a cachedRows[Row]) {
	if c.size < 0 {
		return
	}
	if c.young == nil || len(c.young) >= max(1, c.size/2) {
		c.young, c.old = map[K]cachedRows[Row]{}, c.young
	}
	c.young[k] = a
}
