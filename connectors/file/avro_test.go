package file_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/formats/avro"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestAvroConformance(t *testing.T) {
	tier.Integration(t)
	g := nestedtest.New(1)
	g.Leaves = []arrow.DataType{types.Int64, types.String}
	g.Keys = nil
	rows := g.Batch(g.Schema(3), 100)
	var body bytes.Buffer
	w, err := avro.Files{}.NewWriter(&body, rows.Schema())
	if err := errors.Join(err, w.Write(rows), w.Close()); err != nil {
		t.Fatal(err)
	}
	conntest.Source(t, opener(file.Source{URL: write(t, "a.avro", body.Bytes()), Avro: avro.Files{}}), rows)
}
