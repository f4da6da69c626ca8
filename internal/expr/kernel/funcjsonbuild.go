package kernel

import (
	"cmp"
	"encoding/hex"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

func toJSONOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	zone, err := zoneArgument(args, 1)
	return toJSON(spellLeaves(args[0], argTypes[0], zone, true)), types.JSON, cmp.Or(err, checkTransparent(argTypes[0]))
}

// spellLeaves replaces dates, timestamps and binary values, at any depth, with the strings that
// PostgreSQL gives them in JSON or in text. These differ from the forms that sinks write.
func spellLeaves(n node, t arrow.DataType, zone *calendar.Zone, json bool) (node, arrow.DataType) {
	switch {
	case t.ID() == arrow.BINARY:
		return bytesFunc(func(r *rowCall) error {
			r.dst = hex.AppendEncode(append(r.dst, `\x`...), r.bytes(0))
			return nil
		}, n), types.String
	case isInstant(t):
		return bytesFunc(func(r *rowCall) error {
			r.dst = types.AppendPostgresTime(r.dst, t, r.args[0].Ints[r.i], zone, json)
			return nil
		}, n), types.String
	case types.IsRange(t):
		return bytesFunc(func(r *rowCall) error {
			r.dst = types.AppendPostgresRange(r.dst, t, r.value(0, t), zone)
			return nil
		}, n), types.String
	case !types.IsNested(t):
		return n, t
	}
	children := types.Children(t)
	casts := make([]node, len(children))
	for k := range children {
		casts[k], children[k] = spellLeaves(&column{k}, children[k], zone, json)
	}
	if u := types.WithChildren(t, children); !arrow.TypeEqual(t, u) {
		return mapChildren(n, t, u, casts), u
	}
	return n, t
}

// jsonBuildOf compiles jsonb_build_object or jsonb_build_array, given the brackets.
func jsonBuildOf(brackets string) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		object := brackets == "{}"
		if object && len(args)%2 != 0 {
			return nil, nil, sqlstate.InvalidParameter.Wrap(errOddArguments)
		}
		if err := checkTransparent(argTypes...); err != nil {
			return nil, nil, err
		}
		for k, t := range argTypes {
			value := toJSON(spellLeaves(args[k], t, calendar.UTC, true))
			args[k] = &coalesce{[]node{value, &constString{"null"}}, types.Bytes}
		}
		return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
			dst = append(dst, brackets[0])
			for k := range args {
				var err error
				if object && k%2 == 0 {
					dst, err = appendMemberName(dst, r.bytes(k))
				} else {
					dst = append(append(dst, r.bytes(k)...), ',')
				}
				if err != nil {
					return dst, err
				}
			}
			return jsontext.Close(dst, brackets[1]), nil
		}, args...), types.JSON, nil
	}
}

// appendMemberName appends a JSON scalar as the name of a member, with its colon.
func appendMemberName(dst, m []byte) ([]byte, error) {
	switch {
	case m[0] == '"':
		return append(append(dst, m...), ':'), nil
	case m[0] == 'n' || !jsonb.IsScalar(m):
		return dst, sqlstate.InvalidParameter.Errorf("%.40s cannot be the key of a JSON object", m)
	}
	return fmt.Appendf(dst, `"%s":`, m), nil
}

// jsonFromEntriesOf compiles jsonb_from_entries(a), whose elements are pairs such as row(key, value).
// The last of equal keys wins.
func jsonFromEntriesOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	entries, _, err := toJSONOf(args, argTypes)
	return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
		if err := expectJSON(r.bytes(0), "array"); err != nil {
			return dst, err
		}
		dst = append(dst, '{')
		for _, entry := range jsontext.Children(r.bytes(0)) {
			key, value := jsonb.Get(entry, jsonb.Member("f1")), jsonb.Get(entry, jsonb.Member("f2"))
			if key == nil || value == nil {
				return dst, sqlstate.InvalidParameter.Errorf("%.40s is not an entry: write row(key, value)", entry)
			}
			var err error
			if dst, err = appendMemberName(dst, key); err != nil {
				return dst, err
			}
			dst = append(append(dst, value...), ',')
		}
		return jsontext.Close(dst, '}'), nil
	}, entries), types.JSON, err
}
