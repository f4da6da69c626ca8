package kernel

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/strfunc"
	"github.com/sabot-stream/sabot/arrow/types"
)

func quoteLiteralOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, err := castToStrings(args, argTypes)
	quote := func(a arguments) (string, error) { return strfunc.QuoteLiteral(a.str(0)), nil }
	return rowByRow(args, types.String, quote), types.String, err
}

func quoteNullableOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	n, t, err := quoteLiteralOf(args, argTypes)
	return &coalesce{[]node{n, &constString{"NULL"}}, types.Bytes}, t, err
}

func formatOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, err := outputTexts(args, argTypes)
	return &rowwise{args, 1, types.Bytes, func(r *rowCall) (err error) {
		r.dst, err = strfunc.AppendFormat(r.dst, r.str(0), len(args)-1, func(k int) (string, bool) {
			if r.null(k) {
				return "", true
			}
			return r.str(k), false
		}, maxGrowth)
		if len(r.dst) > maxGrowth {
			return errTooLong
		}
		return err
	}}, types.String, errors.Join(err, checkArgs(argTypes[:1], aText))
}

func numberTemplateOf(n node) (*strfunc.NumberTemplate, error) {
	format, ok := n.(*constString)
	if !ok {
		return nil, errors.New("the format of a number must be a string literal, such as 'FM9,990.00'")
	}
	if len(format.v) > maxLookupBytes {
		return nil, fmt.Errorf("the format of a number may have at most %d bytes", maxLookupBytes)
	}
	return strfunc.NewNumberTemplate(format.v)
}

func toNumberOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	template, err := numberTemplateOf(args[1])
	if err != nil {
		return nil, nil, err
	}
	digits, t, err := stringFunction(template.Parse).bind(args[:1], argTypes[:1])
	if err != nil {
		return nil, nil, err
	}
	return castOf(digits, t, fmt.Sprintf("decimal(%d, %d)", template.Whole+template.Fraction, template.Fraction))
}

// numberToCharOf compiles to_char of a number.
func numberToCharOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	template, err := numberTemplateOf(args[1])
	if err != nil {
		return nil, nil, err
	}
	n, t := unsignedOf(args[0], argTypes[0])
	if isFloat(t) {
		return rowByRow([]node{n}, types.String, func(a arguments) (string, error) {
			x := a.float(0)
			whole := strings.TrimPrefix(strconv.FormatFloat(x, 'f', 0, 64), "-")
			if !isFinite(x) || (len(whole)+template.Fraction > reliableDigits(t) && template.Fraction > 0) {
				return "", fmt.Errorf("%v has fewer digits than the format: cast it to numeric", x)
			}
			return template.Format(strconv.FormatFloat(x, 'f', template.Fraction, 64)), nil
		}), types.String, nil
	}
	return overNumbers(types.Bytes, []node{n}, []arrow.DataType{t}, func(r *rowCall, x []numeric.Number) error {
		if !x[0].IsFinite() {
			return fmt.Errorf("%s does not fit a format: cast it to text", x[0])
		}
		rounded := x[0].Round(min(x[0].Scale(), int32(template.Fraction)), numeric.HalfAwayFromZero)
		r.dst = append(r.dst, template.Format(rounded.String())...)
		return nil
	}), types.String, nil
}
