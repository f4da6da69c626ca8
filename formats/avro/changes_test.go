package avro

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// An envelope that names one record many times expands to the product of their widths. Nulls take no
// bytes, so an empty message has all these values.
func TestEventWithAQuadraticSchemaIsTooLarge(t *testing.T) {
	const width = 800
	fields := func(typ string) string {
		all := make([]string, width)
		for i := range all {
			all[i] = fmt.Sprintf(`{"name":"f%d","type":%q}`, i, typ)
		}
		return strings.Join(all, ",")
	}
	f := Format{Schema: fmt.Sprintf(`{"type":"record","name":"Envelope","fields":[
		{"name":"row","type":{"type":"record","name":"Row","fields":[%s]}},%s]}`, fields("null"), fields("Row"))}
	if _, _, err := f.NewParser(formats.Topic{})(t.Context(), nil); !errors.Is(err, schemas.ErrTooLarge) {
		t.Errorf("got the error %v, want %v", err, schemas.ErrTooLarge)
	}
}
