package operator

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// Plain decodes a dictionary column, and returns any other column unchanged. It takes ownership of
// c.
func Plain(c arrow.Array) arrow.Array {
	if c.DataType().ID() != arrow.DICTIONARY {
		return c
	}
	defer c.Release()
	strs, err := batch.DecodeDictionary(c)
	if err != nil { // unreachable: strings need no conversion
		panic(err)
	}
	return strs
}

func IsBytes(t arrow.DataType) bool { return t.ID() == arrow.STRING || t.ID() == arrow.BINARY }
