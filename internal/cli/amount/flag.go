package amount

import (
	"encoding"

	"github.com/alecthomas/kong"
)

// Decode implements kong.MapperValue, so that the error for a missing value asks for a number.
func (c *Count) Decode(ctx *kong.DecodeContext) error { return decode(ctx, c) }

// Decode implements kong.MapperValue.
func (r *Rate) Decode(ctx *kong.DecodeContext) error { return decode(ctx, r) }

func decode(ctx *kong.DecodeContext, to encoding.TextUnmarshaler) error {
	var text string
	if err := ctx.Scan.PopValueInto("number", &text); err != nil {
		return err
	}
	return to.UnmarshalText([]byte(text))
}
