package column

import (
	"bytes"
	"math"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

func keyWriter(sqlType, collation string) *Writer {
	c := &Column{Type: statement.ParseType(sqlType), Charset: statement.CharsetOf(collation), Collation: collation}
	w := c.Writer(c.DefaultType(), true)
	w.ReplacesZeroDates = true
	return w
}

func TestParseInvertsAppend(t *testing.T) {
	for _, c := range []struct {
		sqlType, collation string
		Cell
	}{
		{"bigint", "", Cell{Number: math.MaxUint64}},
		{"bigint unsigned", "", Cell{Number: math.MaxUint64}},
		{"bit(1)", "", Cell{Number: 1}},
		{"float", "", Cell{Number: math.Float64bits(float64(float32(0.1)))}},
		{"decimal(9,2)", "", Cell{Text: "-0.50"}},
		{"varbinary(9)", "", Cell{Text: "\xff\x00"}},
		{"varchar(9)", "latin1_swedish_ci", Cell{Text: "\x80\x81 "}},
		{"varchar(9)", "cp932_japanese_ci", Cell{Text: "\x81\xe0\x87\x90\xb1"}},
		{"varchar(9)", "utf16_bin", Cell{Text: "\xd8\x3d\xde\x00"}},
		{"enum('a','b')", "utf8mb4_bin", Cell{Number: 2, Text: "b"}},
		{"set('a','b','c')", "utf8mb4_bin", Cell{Number: 5, Text: "a,c"}},
		{"date", "", Cell{Text: "1969-12-31"}},
		{"date", "", Cell{Text: "0000-00-00"}},
		{"datetime(3)", "", Cell{Text: "0000-00-00 01:02:03.040"}},
		{"timestamp", "", Cell{Text: "0000-00-00 00:00:00"}},
		{"time(1)", "", Cell{Text: "-838:59:58.5"}},
		{"uuid", "", Cell{Text: "01234567-89ab-1def-8123-456789abcd00"}},
		{"inet6", "", Cell{Text: "2001:db8::"}},
	} {
		w := keyWriter(c.sqlType, c.collation)
		builder := batch.NewBuilder(arrow.NewSchema([]arrow.Field{{Name: "k", Type: w.as}}, nil))
		must(0, w.Append(builder, 0, c.Cell))
		column := builder.Build()[0]
		text := types.Format(w.as, vector.ValueAt(column, 0))
		column.Release()
		if got, ok := w.Parse(text); !ok || got != c.Cell {
			t.Errorf("%s: %q is parsed as %+v and %t, want %+v", c.sqlType, text, got, ok, c.Cell)
		}
	}
}

func TestWeights(t *testing.T) {
	for _, c := range []struct {
		collation, a, b string
		equal, exact    bool
	}{
		{"utf8mb4_general_ci", "Müller", "MULLER ", true, true},
		{"utf8mb4_0900_ai_ci", "Straße", "STRASSE", true, true},
		{"utf8mb4_0900_ai_ci", "a", "a ", false, true},
		{"utf8mb4_bin", "a", "a ", true, true},
		{"utf8mb4_0900_bin", "a", "a ", false, true},
		{"latin1_swedish_ci", "\xe9", "E", true, true},
		{"latin1_swedish_ci", "\xe4", "a", false, true},
		{"ucs2_general_ci", "\x00a", "\x00A\x00 ", true, true},
		{"gbk_bin", "a", "a ", true, true},
		{"gbk_chinese_ci", "a", "a ", true, false},
	} {
		w := keyWriter("varchar(9)", c.collation)
		a, exact := w.AppendWeight(nil, Cell{Text: c.a})
		b, _ := w.AppendWeight(nil, Cell{Text: c.b})
		if bytes.Equal(a, b) != c.equal || exact != c.exact {
			t.Errorf("%s: %q and %q have the weights %x and %x, and exact is %t", c.collation, c.a, c.b, a, b, exact)
		}
	}
}
