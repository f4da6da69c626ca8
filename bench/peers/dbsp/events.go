package dbsp

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// A table is a file of Debezium events.
type table struct {
	name    string
	columns string // in SQL, after the key id
	events  int
	// values appends the JSON members that follow id. They depend only on the random numbers.
	values func(dst []byte, r *rand.Rand) []byte
}

// generate writes the events of all tables to a folder, and returns their declarations in SQL.
func generate(dir string, orders int) (declarations string, err error) {
	customers, products := orders/20, orders/200
	tables := []table{
		{"orders", "customer bigint, product bigint, cents bigint, status text", orders,
			func(dst []byte, r *rand.Rand) []byte {
				// Two thirds of the events are inserts, so these ids exist unless they have been deleted.
				return fmt.Appendf(dst, `"customer":%d,"product":%d,"cents":%d,"status":%q`, r.IntN(customers*2/3),
					r.IntN(products*2/3), r.IntN(100_000), []string{"open", "paid", "shipped"}[r.IntN(3)])
			}},
		{"customers", "name text, region text", customers, func(dst []byte, r *rand.Rand) []byte {
			return fmt.Appendf(dst, `"name":"Customer %x","region":"region %d"`, r.Uint32(), r.IntN(20))
		}},
		{"products", "title text, category text", products, func(dst []byte, r *rand.Rand) []byte {
			return fmt.Appendf(dst, `"title":"Product %x","category":"category %d"`, r.Uint32(), r.IntN(50))
		}},
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return "", err
	}
	for i, t := range tables {
		path := filepath.Join(dir, t.name+".jsonl")
		if err := t.write(path, rand.New(rand.NewPCG(1, uint64(i)))); err != nil {
			return "", err
		}
		declarations += fmt.Sprintf("CREATE TABLE %s (id bigint PRIMARY KEY, %s)\n"+
			"  WITH (connector = 'file', url = '%s', debezium = true);\n", t.name, t.columns, path)
	}
	return declarations, nil
}

// A version is one state of a row. Its values are computed from its seed, which saves storing them.
type version struct {
	id   int
	seed uint64
}

func (t table) appendRow(dst []byte, v *version) []byte {
	if v == nil {
		return append(dst, "null"...)
	}
	dst = fmt.Appendf(dst, `{"id":%d,`, v.id)
	return append(t.values(dst, rand.New(rand.NewPCG(v.seed, 0))), '}')
}

// write writes the table's events. Of twelve events, eight insert a row, three update a random row, and
// one deletes a random row.
func (t table) write(path string, r *rand.Rand) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	var rows []version
	var line []byte
	inserted := 0
	for n := range t.events {
		var before, after *version
		var op byte
		kind, i := r.IntN(12), r.IntN(max(1, len(rows)))
		switch {
		case kind < 8 || len(rows) == 0:
			op, after = 'c', &version{inserted, r.Uint64()}
			rows = append(rows, *after)
			inserted++
		case kind < 11:
			op, before, after = 'u', new(rows[i]), &version{rows[i].id, r.Uint64()}
			rows[i] = *after
		default:
			op, before = 'd', new(rows[i])
			rows[i] = rows[len(rows)-1]
			rows = rows[:len(rows)-1]
		}
		millis := 1_767_225_600_000 + n
		line = t.appendRow(append(line[:0], `{"before":`...), before)
		line = t.appendRow(append(line, `,"after":`...), after)
		line = fmt.Appendf(line, `,"source":{"connector":"postgresql","ts_ms":%d,"db":"shop","table":%q,"lsn":%d},`+
			`"op":"%c","ts_ms":%d}`+"\n", millis, t.name, 1000+64*n, op, millis+3)
		w.Write(line) // Flush returns the error
	}
	return errors.Join(w.Flush(), f.Close())
}
