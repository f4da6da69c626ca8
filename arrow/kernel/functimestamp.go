package kernel

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/ncruces/go-strftime"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
)

// epochUnits are the units for a time since 1970, as powers of ten of a microsecond.
var epochUnits = map[string]int32{"s": 6, "ms": 3, "us": 0, "ns": -3}

// toTimestampOf converts a number to a time. The number counts seconds since 1970, or the unit in
// the second argument.
func toTimestampOf(args []node, dataTypes []arrow.DataType) (node, arrow.DataType, error) {
	unit, power := "s", epochUnits["s"]
	if len(args) == 2 {
		var err error
		if power, err = named(args[1], "unit", epochUnits); err != nil {
			return nil, nil, err
		}
		unit = strings.ToLower(args[1].(*constText).v)
	}
	since := &sinceEpoch{unit: unit, power: power}
	switch t := dataTypes[0]; {
	case isFloat(t):
		since.a = args[0]
	case isText(t):
		const digits = 9 // after the decimal point: nanoseconds
		since.a, since.scale = &textToDecimal{args[0], decimal.Computed(digits)}, digits
	default:
		d, scale, ok := exact(args[0], t)
		if !ok {
			return nil, nil, fmt.Errorf("argument 1 has type %s, but must be a number", types.Name(t))
		}
		since.a, since.scale = d, scale
	}
	return since, timestampUS, nil
}

// sinceEpoch converts floats or decimals to times. Digits beyond microseconds are truncated, as in
// all other conversions.
type sinceEpoch struct {
	a     node
	scale int32 // of decimals
	unit  string
	power int32
}

func (*sinceEpoch) shape() shape { return ints }

func (o *sinceEpoch) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{ints: f.newInts(), null: a.null}
	factor := math.Pow(10, float64(o.power))
	for i := range out.ints {
		if out.isNull(i) {
			continue
		}
		if a.floats != nil {
			us := math.Round(a.floats[i] * factor)
			if !(us >= math.MinInt64 && us < math.MaxInt64) {
				f.fail(i, fmt.Sprintf("%v %s since 1970 is not a time", a.floats[i], o.unit))
				continue
			}
			out.ints[i] = int64(us)
			continue
		}
		us, ok := shifted(a.decs[i], o.power-o.scale)
		if !ok {
			f.fail(i, fmt.Sprintf("%s %s since 1970 is not a time", decimal.Format(a.decs[i], o.scale), o.unit))
		}
		out.ints[i] = us
	}
	return out
}

// shifted returns v times a power of ten, rounded down. ok reports whether the result fits into
// int64.
func shifted(v decimal.Num, power int32) (n int64, ok bool) {
	switch {
	case power > 0:
		if v, _, ok = decimal.Rescale(v, 0, power); !ok {
			return 0, false
		}
	case power < 0:
		whole, rest := v.Div(decimal128.GetScaleMultiplier(int(-power)))
		if v = whole; rest.Sign() < 0 {
			v = v.Sub(decimal128.FromI64(1))
		}
	}
	n = int64(v.LowBits())
	return n, v == decimal128.FromI64(n)
}

// parseTimeOf parses a time with a format such as %Y-%m-%d. Without %z the time is in UTC.
func parseTimeOf(args []node, types []arrow.DataType) (node, arrow.DataType, error) {
	if err := want(types, aText); err != nil {
		return nil, nil, err
	}
	c, ok := args[1].(*constText)
	if !ok {
		return nil, nil, errors.New("the format must be a constant text, such as '%Y-%m-%d'")
	}
	formats, err := timeFormats(c.v)
	if err != nil {
		return nil, nil, err
	}
	return &strict{args[:1], ints, func(f *frame, a []*vec, out *vec) {
		out.ints = f.newInts()
		out.each(f.n, func(i int) {
			for _, format := range formats {
				if t, err := strftime.Parse(format, a[0].text(i)); err == nil {
					out.ints[i] = t.UnixMicro()
					return
				}
			}
			f.fail(i, fmt.Sprintf("%.60q is not a time of the format %s", a[0].text(i), c.v))
		})
	}}, timestampUS, nil
}

// timeFormats returns the formats to try for a format that a user has written. There are two if it
// has a time zone, which may be written with or without a colon. Fractions of a second are removed
// from the format, because the parser then accepts any number of digits.
func timeFormats(format string) ([]string, error) {
	if strings.Contains(format, "%Z") || strings.Contains(format, "%+") {
		return nil, errors.New("names of time zones are ambiguous: use %z, which reads offsets such as +01:00")
	}
	plain := strings.NewReplacer("%S.%f", "%S", "%S.%L", "%S", "%S.%N", "%S", "%T.%f", "%T").Replace(format)
	var mismatch *time.ParseError
	if _, err := strftime.Parse(plain, ""); err != nil && !errors.As(err, &mismatch) {
		return nil, fmt.Errorf("invalid format %q: %s", format, strings.TrimPrefix(err.Error(), "strftime: "))
	}
	if strings.Contains(plain, "%z") {
		return []string{plain, strings.ReplaceAll(plain, "%z", "%:z")}, nil
	}
	return []string{plain}, nil
}
