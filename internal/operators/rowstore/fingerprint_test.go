package rowstore

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
)

// A retraction must find its row by the fingerprint alone.
func TestFingerprintsIdentifyRows(t *testing.T) {
	const n = 24
	r := rand.New(rand.NewPCG(1, 2))
	for _, f := range anyTypes() {
		fields := []arrow.Field{{Name: "text", Type: types.String, Nullable: true}, f}
		builder := batch.NewBuilder(arrow.NewSchema(fields, nil))
		for range n {
			builder.AppendString(0, []string{"", "longer than a fingerprint"}[r.IntN(2)])
			appendSample(builder, 1, f, r)
		}
		rows := NewColumnar(fields, 0)
		rows.Bind(builder.Build())
		for i := range int32(n) {
			got := rows.AppendFingerprint(nil, i, 7)
			for j := range int32(n) {
				if other := rows.AppendFingerprint(nil, j, 7); bytes.Equal(got, other) != rows.Equal(i, j) {
					t.Fatalf("%s: rows %d and %d have the fingerprints %x and %x", f.Type, i, j, got, other)
				}
			}
		}
	}
}

func TestFingerprintFormat(t *testing.T) {
	fields := []arrow.Field{{Name: "s", Type: types.String}, {Name: "n", Type: types.Int64, Nullable: true}}
	builder := batch.NewBuilder(arrow.NewSchema(fields, nil))
	builder.AppendString(0, "a")
	builder.AppendInt(1, 300)
	builder.AppendString(0, "longer than a fingerprint")
	builder.AppendNull(1)
	rows := NewColumnar(fields, 0)
	rows.Bind(builder.Build())
	for row, want := range []string{"0103012c0261", "a64743453125b82161a3b1f7e8f50318"} {
		if got := hex.EncodeToString(rows.AppendFingerprint(nil, int32(row), 0)); got != want {
			t.Errorf("row %d has the fingerprint %s, want %s", row, got, want)
		}
	}
}
