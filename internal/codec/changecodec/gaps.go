package changecodec

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// GapsColumn is the binary column with the connectors.Gaps of each change. It is null if there are none. A value
// has the omitted columns and then the invalid values. Each list and string begins with its length as a uvarint.
const GapsColumn = "_change_gaps"

var gapsField = arrow.Field{Name: GapsColumn, Type: types.Binary, Nullable: true}

// EncodeGaps returns a value of GapsColumn.
func EncodeGaps(gaps connectors.Gaps) []byte {
	var b []byte
	number := func(n int) { b = binary.AppendUvarint(b, uint64(n)) }
	text := func(s string) {
		number(len(s))
		b = append(b, s...)
	}
	number(len(gaps.Omitted))
	for _, column := range gaps.Omitted {
		number(column)
	}
	number(len(gaps.Invalid))
	for _, invalid := range gaps.Invalid {
		number(len(invalid.Columns))
		for _, name := range invalid.Columns {
			text(name)
		}
		text(invalid.Reason)
		text(invalid.Raw)
	}
	return b
}

// GapsAt returns the gaps of a row, given its GapsColumn.
func GapsAt(column *array.Binary, row int) connectors.Gaps {
	if column.IsNull(row) {
		return connectors.Gaps{}
	}
	return decodeGaps(column.Value(row))
}

// decodeGaps trusts its input, which EncodeGaps has written in the same job.
func decodeGaps(b []byte) (gaps connectors.Gaps) {
	number := func() int {
		n, size := binary.Uvarint(b)
		b = b[size:]
		return int(n)
	}
	text := func() string {
		n := number()
		s := string(b[:n])
		b = b[n:]
		return s
	}
	for range number() {
		gaps.Omitted = append(gaps.Omitted, number())
	}
	for range number() {
		var invalid connectors.Invalid
		for range number() {
			invalid.Columns = append(invalid.Columns, text())
		}
		invalid.Reason = text()
		invalid.Raw = text()
		gaps.Invalid = append(gaps.Invalid, invalid)
	}
	return gaps
}

func appendGaps(b *batch.Builder, column int, gaps connectors.Gaps) {
	if gaps.IsZero() {
		b.AppendNull(column)
	} else {
		b.AppendBytes(column, EncodeGaps(gaps))
	}
}

// MarkInvalid records in GapsColumn that no result can use some rows. reasons is indexed by row. The caller must
// own b exclusively.
func MarkInvalid(b *batch.Batch, reasons map[int]string) {
	at := b.Schema.FieldIndices(GapsColumn)[0]
	column, marked := b.Cols[at].(*array.Binary), batch.NewBuilder(arrow.NewSchema([]arrow.Field{gapsField}, nil))
	for row := range b.N {
		gaps := GapsAt(column, row)
		if reason, ok := reasons[row]; ok {
			gaps.Invalid = append(gaps.Invalid, connectors.Invalid{Reason: reason})
		}
		appendGaps(marked, 0, gaps)
	}
	b.Cols[at] = marked.Build()[0]
	column.Release()
}
