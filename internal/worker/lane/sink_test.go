package lane

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

type bareEmitter struct {
	operator.Operator
	bare bool
}

func (e *bareEmitter) EmitBareRows() { e.bare = true }

// Only an operator all of whose readers are committed sinks leaves out the data about its rows.
func TestOnlySinksNeedNoRowData(t *testing.T) {
	for _, c := range []struct {
		name string
		to   []target
		want bool
	}{
		{"two sinks", []target{&sinkNode{}, &sinkNode{}}, true},
		{"a sink and an operator", []target{&sinkNode{}, &node{}}, false},
		{"an immediate sink", []target{&immediateNode{}}, false},
	} {
		op := &bareEmitter{}
		(&node{op: op, to: c.to}).dropRowData()
		if op.bare != c.want {
			t.Errorf("%s: the operator leaves out the data: %t, want %t", c.name, op.bare, c.want)
		}
	}
}
