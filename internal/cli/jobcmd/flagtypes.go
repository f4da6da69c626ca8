package jobcmd

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
)

// percentage is a flag value such as 10%, stored as a fraction in (0, 1]. Zero means unset.
type percentage float64

// Decode implements kong.MapperValue.
func (s *percentage) Decode(ctx *kong.DecodeContext) error {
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
	*s = percentage(n / 100)
	return nil
}

// byteSize is a flag value in bytes. "auto" is parsed as autoSize.
type byteSize int64

// Decode implements kong.MapperValue. A config file may supply a number instead of a string.
func (s *byteSize) Decode(ctx *kong.DecodeContext) error {
	t, err := ctx.Scan.PopValue("size")
	if err != nil {
		return err
	}
	return s.parse(fmt.Sprint(t.Value))
}

// parse accepts "auto" or a number with an optional unit, such as 4096, 512MiB or 1.5GB.
func (s *byteSize) parse(text string) error {
	t := strings.TrimSpace(text)
	if t == "auto" {
		*s = autoSize
		return nil
	}
	number := strings.TrimRight(t, "KMGTBikmgtb ")
	unit, ok := map[string]float64{"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "k": 1 << 10,
		"m": 1 << 20, "g": 1 << 30, "t": 1 << 40,
		"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30,
		"tib": 1 << 40}[strings.ToLower(strings.TrimSpace(t[len(number):]))]
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || !ok || !(n >= 0 && n*unit < 1<<60) {
		return fmt.Errorf("%q is not a valid size: use auto, 0, or a number with a unit, such as 512MiB or 20GB", t)
	}
	*s = byteSize(n * unit)
	return nil
}

const autoSize byteSize = -1

// memorySize is a byteSize that rejects values below 1 MiB, where the unit is probably missing.
type memorySize byteSize

// Decode implements kong.MapperValue.
func (s *memorySize) Decode(ctx *kong.DecodeContext) error {
	var size byteSize
	if err := size.Decode(ctx); err != nil {
		return err
	}
	if size > 0 && size < 1<<20 {
		return fmt.Errorf("%d bytes is less than 1 MiB: add a unit, as in 512MiB", size)
	}
	*s = memorySize(size)
	return nil
}
