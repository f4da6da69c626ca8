package invoke

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const script = `
CREATE TABLE orders (id int PRIMARY KEY, customer int, amount int, note text)
  WITH (connector = 'file', url = '%[1]s/orders-*.jsonl', watch = '1m', order = 'name', debezium = true);
CREATE TABLE customers (id int PRIMARY KEY, region int, name text)
  WITH (connector = 'file', url = '%[1]s/customers-*.jsonl', watch = '1m', order = 'name', debezium = true);
CREATE MATERIALIZED VIEW joined AS
  SELECT o.id, amount, note, region, name FROM orders o JOIN customers c ON c.id = customer;
CREATE MATERIALIZED VIEW totals AS SELECT customer, sum(amount) FROM orders GROUP BY customer;`

const (
	ordersPerCustomer, regions = 8, 7
	noteBytes, nameBytes       = 420, 100
	functionMemory             = 1769 << 20 // comes with one vCPU
)

// job is the measured job with its input.
type job struct {
	dir    string
	bucket objstore.Bucket
	random *rand.Rand
	files  int
	// weighted has the amount of each order, times the region of its customer.
	weighted []int
}

// load writes the tables, and processes them without the model of S3.
func load(ctx context.Context, dir string, orders int) (*job, error) {
	j := &job{dir: dir, random: rand.New(rand.NewPCG(1, 2)), weighted: make([]int, orders)}
	customer := func(w io.Writer, id int) {
		fmt.Fprintf(w, `{"op":"c","after":{"id":%d,"region":%d,"name":"%s"}}`+"\n", id, id%regions, j.text(nameBytes))
	}
	err := errors.Join(j.write("customers", orders/ordersPerCustomer, customer), j.write("orders", orders, j.order))
	if err != nil {
		return nil, err
	}
	if j.bucket, err = bucketurl.Open(ctx, filepath.Join(dir, "bucket")); err != nil {
		return nil, err
	}
	o := run.Options{Store: j.bucket, UntilIdle: true, Lanes: 1, Memory: functionMemory, Notice: func(string) {}}
	if _, err := run.Run(ctx, sqljob.Parse("shop.sql", fmt.Sprintf(script, dir), nil), o); err != nil {
		return nil, errors.Join(err, j.bucket.Close())
	}
	return j, nil
}

// text returns random letters, which do not compress.
func (j *job) text(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'a' + byte(j.random.IntN(26))
	}
	return b
}

// order writes a new version of an order.
func (j *job) order(w io.Writer, id int) {
	customer, amount := j.random.IntN(len(j.weighted)/ordersPerCustomer), j.random.IntN(100)
	j.weighted[id] = amount * (customer % regions)
	fmt.Fprintf(w, `{"op":"u","after":{"id":%d,"customer":%d,"amount":%d,"note":"%s"}}`+"\n",
		id, customer, amount, j.text(noteBytes))
}

// write adds a file with n events to a table.
func (j *job) write(table string, n int, event func(w io.Writer, i int)) error {
	j.files++
	f, err := os.Create(filepath.Join(j.dir, fmt.Sprintf("%s-%06d.jsonl", table, j.files)))
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	for i := range n {
		event(w, i)
	}
	return errors.Join(w.Flush(), f.Close())
}

// update changes random orders.
func (j *job) update(rows int) error {
	return j.write("orders", rows, func(w io.Writer, _ int) { j.order(w, j.random.IntN(len(j.weighted))) })
}

func (j *job) invoke(ctx context.Context, bucket objstore.Bucket, cache string, cacheBytes int64) error {
	o := run.Options{Store: bucket, Lanes: 1, Memory: functionMemory, CacheDir: cache, CacheSize: cacheBytes,
		Notice: func(string) {}}
	_, err := run.Invoke(ctx, sqljob.Parse("shop.sql", fmt.Sprintf(script, j.dir), nil), o)
	return err
}

// check compares the stored join with the input.
func (j *job) check(ctx context.Context) error {
	want := 0
	for _, amount := range j.weighted {
		want += amount
	}
	db := session.Open(session.Options{Bucket: j.bucket})
	defer db.Close()
	var got strings.Builder
	query := "SELECT sum(amount * region) FROM shop.joined"
	if err := db.Session().Run(ctx, "check", query, session.CSV(&got)); err != nil {
		return err
	}
	if got.String() != fmt.Sprintf("sum\n%d\n", want) {
		return fmt.Errorf("%s returns %q, want %d", query, got.String(), want)
	}
	return nil
}
