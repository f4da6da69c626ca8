package view

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// wantsOf returns the lookups for keys. Each key has a value for each column of Table.Key, and
// optionally one for Table.More.
func (t *table) wantsOf(keys [][]any) ([]objstate.LookupKey, error) {
	// State is addressed by encoded key and hash. The values go through Arrow columns and the job's
	// own key encoder, because any difference in the bytes would miss the row.
	b := batch.NewBuilder(arrow.NewSchema(t.Key, nil))
	wants := make([]objstate.LookupKey, len(keys))
	for n, key := range keys {
		if len(key) < len(t.Key) || len(key) > len(t.Key)+len(t.More) {
			return nil, t.badKey("has %d values, want %s", len(key), t.keyText())
		}
		for i, f := range t.Key {
			if key[i] == nil {
				b.AppendNull(i)
				continue
			}
			v, err := t.keyValue(f, key[i])
			if err != nil {
				return nil, err
			}
			b.Append(i, v)
		}
		if len(key) == len(t.Key) {
			continue
		}
		f := t.More[0]
		if key[len(t.Key)] == nil {
			return nil, t.badKey("column %q: must not be null", f.Name)
		}
		suffix, err := t.keyValue(f, key[len(t.Key)])
		if err != nil {
			return nil, err
		}
		v := suffix.Physical(types.LayoutOf(f.Type))
		// Suffix accepts integers only as int64.
		if u, ok := v.(uint64); ok {
			v = int64(u)
		}
		wants[n].Suffix = t.rows.Suffix(v)
	}
	e, err := rowkey.NewEncoder(t.Key)
	if err != nil {
		return nil, err
	}
	var encoded rowkey.Column
	e.Encode(b.Build(), len(keys), &encoded)
	for n := range wants {
		wants[n].Key = encoded.At(n)
		wants[n].Hash = rowkey.HashOf(wants[n].Key)
	}
	return wants, nil
}

func (t Table) badKey(format string, args ...any) error {
	return base.WithKind(base.Invalid, fmt.Errorf("key of table %q: "+format, append([]any{t.Name}, args...)...))
}

// keyText describes the columns of a key, for errors.
func (t Table) keyText() string {
	var all []string
	for _, f := range t.Key {
		all = append(all, f.Name+" "+types.Name(f.Type))
	}
	text := strings.Join(all, ", ")
	for _, f := range t.More {
		text += ", and optionally " + f.Name + " " + types.Name(f.Type)
	}
	return text
}

// keyValue converts a non-nil Go value to the type of a key column.
func (t Table) keyValue(f arrow.Field, x any) (types.Value, error) {
	if types.IsExtension(f.Type) {
		switch id := reflect.ValueOf(x); {
		case id.Kind() == reflect.Array && structs.Fits(f.Type, id.Type()): // the bytes of a UUID
			raw := id.Convert(reflect.TypeFor[[types.UUIDSize]byte]()).Interface().([types.UUIDSize]byte)
			return types.Value{Bytes: string(raw[:])}, nil
		case types.IsNetwork(f.Type): // accepts netip.Addr and netip.Prefix
			x = fmt.Sprint(x)
		}
	}
	v, ok := types.FromGo(f.Type, x)
	if !ok {
		return v, t.badKey("column %q: %v (%T) is not of type %s", f.Name, x, x, types.Name(f.Type))
	}
	return v, nil
}

// ParseKey converts a key from text to the values that Get expects. "null" is null. Times are RFC
// 3339 or dates, and bytes are hexadecimal after 0x. Text in double quotes is read as a JSON
// string, so that "null" in quotes is a string.
func (t Table) ParseKey(values ...string) ([]any, error) {
	fields := append(append([]arrow.Field{}, t.Key...), t.More...)
	if len(values) < len(t.Key) || len(values) > len(fields) {
		return nil, t.badKey("has %d values, want %s", len(values), t.keyText())
	}
	out := make([]any, len(values))
	for i, s := range values {
		var err error
		if out[i], err = parseValue(fields[i].Type, s); err != nil {
			return nil, t.badKey("column %q: %q is not of type %s: %v", fields[i].Name, s, types.Name(fields[i].Type), err)
		}
	}
	return out, nil
}

// parseValue is the inverse of Text.
func parseValue(t arrow.DataType, s string) (any, error) {
	switch {
	case s == "null":
		return nil, nil
	case t.ID() == arrow.BINARY:
		digits, ok := strings.CutPrefix(s, "0x")
		if !ok {
			return nil, errors.New("bytes must begin with 0x")
		}
		return hex.DecodeString(digits)
	case t.ID() == arrow.TIMESTAMP && s == "end of time":
		return base.EndOfTime.UTC(), nil
	case isQuoted(s):
		if err := json.Unmarshal([]byte(s), &s); err != nil {
			return nil, err
		}
	}
	v, ok := types.Parse(t, s)
	if !ok {
		return nil, errors.New("invalid syntax or out of range")
	}
	return types.ToGo(t, v), nil
}

func isQuoted(s string) bool { return len(s) > 1 && s[0] == '"' && s[len(s)-1] == '"' }
