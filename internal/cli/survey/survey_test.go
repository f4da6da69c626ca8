package survey

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestLooksSecret(t *testing.T) {
	for _, c := range []struct {
		name string
		typ  arrow.DataType
		want bool
	}{
		{"cart_token", types.String, true},
		{"syncToken", types.Int32, false},
		{"card_number", types.Int64, true},
		{"has_password", types.Boolean, false},
	} {
		if got := looksSecret(arrow.Field{Name: c.name, Type: c.typ}); got != c.want {
			t.Errorf("%s of type %s: got %t, want %t", c.name, types.Name(c.typ), got, c.want)
		}
	}
}
