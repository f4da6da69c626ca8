package sqlcmd

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/cli/sqlshell"
)

// binding interprets --bind and --bind-type. They are separate flags so that a value is never
// anything but data, whoever has chosen it.
func (f Flags) binding() (sqlshell.Binding, error) {
	b := sqlshell.Binding{Types: make([]arrow.DataType, len(f.Bind))}
	for _, value := range f.Bind {
		b.Values = append(b.Values, &value)
	}
	if len(f.BindType) > len(f.Bind) {
		return b, usage("--bind-type appears more often than --bind")
	}
	for i, name := range f.BindType {
		switch name {
		case "unknown":
			// The statement determines the type.
		case "null":
			b.Values[i] = nil
		default:
			if b.Types[i] = types.Named(name); b.Types[i] == nil {
				return b, usage("--bind-type: there is no type %q", name)
			}
		}
	}
	return b, nil
}
