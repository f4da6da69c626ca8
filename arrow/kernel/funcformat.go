package kernel

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// keywords lists the words that Postgres does not accept as a name in every position.
var keywords = strings.Fields(`all analyse analyze and any array as asc asymmetric authorization between bigint binary
	bit boolean both case cast char character check coalesce collate collation column concurrently constraint create
	cross current_catalog current_date current_role current_schema current_time current_timestamp current_user dec
	decimal default deferrable desc distinct do else end except exists extract false fetch float for foreign freeze
	from full grant greatest group grouping having ilike in initially inner inout int integer intersect interval into
	is isnull join lateral leading least left like limit localtime localtimestamp national natural nchar none normalize
	not notnull null nullif numeric offset on only or order out outer overlaps overlay placing position precision
	primary real references returning right row select session_user setof similar smallint some substring symmetric
	table tablesample then time timestamp to trailing treat trim true union unique user using values varchar variadic
	verbose when where window with xmlattributes xmlconcat xmlelement xmlexists xmlforest xmlnamespaces xmlparse xmlpi
	xmlroot xmlserialize xmltable`)

var (
	plainIdentifier = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)
	formatSpecifier = regexp.MustCompile(`^(?:([1-9]\d*)\$)?(-?)(\d{0,6})([sIL])`)
)

func quoteIdentifier(s string) string {
	if _, reserved := slices.BinarySearch(keywords, s); !reserved && plainIdentifier.MatchString(s) {
		return s
	}
	return `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
}

func quoteLiteral(s string) string {
	if s = "'" + strings.ReplaceAll(s, "'", "''") + "'"; strings.Contains(s, `\`) {
		return "E" + strings.ReplaceAll(s, `\`, `\\`)
	}
	return s
}

func quoteLiteralOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, err := castToStrings(args, argTypes)
	return rowByRow(args, types.String, func(a arguments) (string, error) { return quoteLiteral(a.str(0)), nil }),
		types.String, err
}

func quoteNullableOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	n, t, err := quoteLiteralOf(args, argTypes)
	return &coalesce{[]node{n, &constString{"NULL"}}, types.Bytes}, t, err
}

func formatOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, err := outputTexts(args, argTypes)
	return &rowwise{args, 1, types.Bytes, formatRow}, types.String, errors.Join(err, checkArgs(argTypes[:1], aString))
}

// formatRow replaces each specifier %[position$][-][width]type by an argument.
func formatRow(r *rowCall) error {
	for format, k := r.str(0), 0; len(r.dst) <= maxGrowth; {
		before, after, found := strings.Cut(format, "%")
		if r.dst = append(r.dst, before...); !found {
			return nil
		}
		if format, found = strings.CutPrefix(after, "%"); found {
			r.dst = append(r.dst, '%')
			continue
		}
		m := formatSpecifier.FindStringSubmatch(after)
		if m == nil {
			return fmt.Errorf("format has no specifier %.5q: use %%s, %%I, %%L or %%%%", "%"+after)
		}
		if format, k = after[len(m[0]):], k+1; m[1] != "" {
			k, _ = strconv.Atoi(m[1]) // saturates
		}
		s := ""
		switch {
		case k >= len(r.args):
			return errors.New("format has too few arguments")
		case r.null(k) && m[4] == "I":
			return errors.New("format cannot write null as an identifier")
		case r.null(k) && m[4] == "L":
			s = "NULL"
		case r.null(k):
		case m[4] == "I":
			s = quoteIdentifier(r.str(k))
		case m[4] == "L":
			s = quoteLiteral(r.str(k))
		default:
			s = r.str(k)
		}
		width, _ := strconv.Atoi(m[3])
		if padding := strings.Repeat(" ", max(0, width-utf8.RuneCountInString(s))); m[2] == "-" {
			s += padding
		} else {
			s = padding + s
		}
		r.dst = append(r.dst, s...)
	}
	return errTooLong
}
