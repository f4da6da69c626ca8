package iceberg

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestAReaderDownloadsItsSmallFilesTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 3 * maxParts
		network, store := fault.NewNetwork(fault.Fixed(25*time.Millisecond)), mem.New()
		open := func(context.Context, objstore.Location) (objstore.Bucket, error) { return network.Bucket(store), nil }
		ctx := bucketurl.With(t.Context(), objstore.Scheme{Name: "far", Open: open})
		table, schema := Table{URL: "far://bucket/t"}, schemaOf(t, "k int64")
		sink := &Sink{Table: table, PartitionBy: []string{"k"}}
		defer sink.Close()
		_, err := sink.Inspect(ctx, connectors.InspectRequest{Schema: schema})
		must(t, err)
		var keys []string
		for k := range files {
			keys = append(keys, fmt.Sprint(k))
		}
		must(t, sink.Publish(ctx, connectors.NewOutput(output(1), batchOf(t, schema, keys...))))

		source := Source{Table: table}
		schema, splits, err := source.Describe(ctx, connectors.DescribeRequest{})
		must(t, err)
		r, err := source.Open(ctx, connectors.OpenRequest{Described: schema, Schema: schema, Split: splits[0]})
		must(t, err)
		defer r.Close()
		network.Reset()
		rows := int64(0)
		for {
			c, err := r.Read(ctx)
			if err == io.EOF {
				break
			}
			must(t, err)
			if c.Rows != nil {
				rows += c.Rows.NumRows()
				c.Rows.Release()
			}
		}
		var reads []fault.Request
		for _, request := range network.Requests() {
			if strings.HasSuffix(request.Key, ".parquet") {
				reads = append(reads, request)
			}
		}
		if trips := fault.Trips(reads); rows != 3 || len(reads) != 3 || trips != 1 {
			t.Errorf("%d rows from %d reads in %d trips, want 3 rows from 3 reads in one", rows, len(reads), trips)
		}
	})
}
