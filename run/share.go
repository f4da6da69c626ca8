package run

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
)

// percentage is a flag value such as 10%, stored as a fraction in (0, 1]. Zero means unset.
type share float64

// Decode implements kong.MapperValue.
func (s *share) Decode(ctx *kong.DecodeContext) error {
	t, err := ctx.Scan.PopValue("percentage")
	if err != nil {
		return err
	}
	text := strings.TrimSpace(fmt.Sprint(t.Value))
	number, percent := strings.CutSuffix(text, "%")
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || !percent || !(n > 0 && n <= 100) {
		return fmt.Errorf("%q is not a percentage above 0%% and up to 100%%, as in 10%%", text)
	}
	*s = share(n / 100)
	return nil
}
