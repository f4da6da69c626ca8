package groupagg

import (
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// keyColumns is a rowkey.Appender that appends each field of a key to any number of columns.
type keyColumns struct {
	out   *batch.Builder
	first int     // the column that at counts from
	at    [][]int // by field
}

// AppendNull implements rowkey.Appender.
func (k *keyColumns) AppendNull(f int) {
	for _, col := range k.at[f] {
		k.out.AppendNull(k.first + col)
	}
}

// AppendBool implements rowkey.Appender.
func (k *keyColumns) AppendBool(f int, v bool) {
	for _, col := range k.at[f] {
		k.out.AppendBool(k.first+col, v)
	}
}

// AppendInt implements rowkey.Appender.
func (k *keyColumns) AppendInt(f int, v int64) {
	for _, col := range k.at[f] {
		k.out.AppendInt(k.first+col, v)
	}
}

// AppendFloat implements rowkey.Appender.
func (k *keyColumns) AppendFloat(f int, v float64) {
	for _, col := range k.at[f] {
		k.out.AppendFloat(k.first+col, v)
	}
}

// AppendBytes implements rowkey.Appender.
func (k *keyColumns) AppendBytes(f int, v []byte) {
	for _, col := range k.at[f] {
		k.out.AppendBytes(k.first+col, v)
	}
}

// AppendDecimal implements rowkey.Appender.
func (k *keyColumns) AppendDecimal(f int, v decimal128.Num) {
	for _, col := range k.at[f] {
		k.out.AppendDecimal(k.first+col, v)
	}
}
