package published

import (
	"context"
	"fmt"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// keyRecorder describes the keys with which it has been opened.
type keyRecorder struct {
	connectors.Source
	keys string
}

func (r *keyRecorder) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	r.keys = "all rows"
	if req.Keys != nil {
		r.keys = fmt.Sprint(req.Keys.Columns())
	}
	return noRows{}, nil
}

func TestKeysOfADirectRead(t *testing.T) {
	key := []arrow.Field{{Name: "a", Type: arrow.PrimitiveTypes.Int32}, {Name: "b", Type: types.String}}
	a, b := plan.Col("a"), plan.Col("b")
	for name, c := range map[string]struct {
		where  plan.Expr
		joined map[string][]types.Value
		want   string
	}{
		"whole key":      {where: a.Eq(1).And(b.Eq("x")), want: `[[1] ["x"]]`},
		"first column":   {where: a.Eq(1).And(b.Gt("x")), want: `[[1]]`},
		"second column":  {where: b.Eq("x"), want: "all rows"},
		"other branch":   {where: a.Eq(1).Or(b.Eq("x")), want: "all rows"},
		"repeated keys":  {where: a.Eq(1).Or(a.Eq(2)).Or(a.Eq(1)).Or(a.IsNull()), want: `[[1 2]]`},
		"null":           {where: a.IsNull(), want: "no read"},
		"join":           {where: b.Eq("x"), joined: map[string][]types.Value{"a": {{Int: 7}}}, want: `[[7] ["x"]]`},
		"join with none": {where: b.Eq("x"), joined: map[string][]types.Value{"a": nil}, want: "no read"},
	} {
		input := &keyRecorder{keys: "no read"}
		source := keyedSource{Source: input, key: key, conditions: []plan.Expr{c.where}}.Among(c.joined)
		if _, err := source.Open(t.Context(), connectors.OpenRequest{}); err != nil || input.keys != c.want {
			t.Errorf("%s: got %s and %v, want %s", name, input.keys, err, c.want)
		}
	}
}
