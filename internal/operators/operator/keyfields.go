package operator

import (
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// KeyFields is a rowkey.Appender that skips the fields before First, and appends field f to column
// At+f of Out.
type KeyFields struct {
	Out   *batch.Builder
	At    int
	First int
}

// AppendNull implements rowkey.Appender.
func (k *KeyFields) AppendNull(f int) {
	if f >= k.First {
		k.Out.AppendNull(k.At + f)
	}
}

// AppendBool implements rowkey.Appender.
func (k *KeyFields) AppendBool(f int, v bool) {
	if f >= k.First {
		k.Out.AppendBool(k.At+f, v)
	}
}

// AppendInt implements rowkey.Appender.
func (k *KeyFields) AppendInt(f int, v int64) {
	if f >= k.First {
		k.Out.AppendInt(k.At+f, v)
	}
}

// AppendFloat implements rowkey.Appender.
func (k *KeyFields) AppendFloat(f int, v float64) {
	if f >= k.First {
		k.Out.AppendFloat(k.At+f, v)
	}
}

// AppendBytes implements rowkey.Appender.
func (k *KeyFields) AppendBytes(f int, v []byte) {
	if f >= k.First {
		k.Out.AppendBytes(k.At+f, v)
	}
}

// AppendDecimal implements rowkey.Appender.
func (k *KeyFields) AppendDecimal(f int, v decimal128.Num) {
	if f >= k.First {
		k.Out.AppendDecimal(k.At+f, v)
	}
}
