package structs

import (
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// opaqueStruct is a Go struct without exported fields that stands for a scalar.
type opaqueStruct struct {
	column   arrow.DataType
	nullable bool // the zero value stands for null
	// reads reports whether set accepts the type.
	reads func(arrow.DataType) bool
	// set stores v at p, and reports whether it fits.
	set func(p unsafe.Pointer, t arrow.DataType, v types.Value) bool
	// physical appends the value at p. It appends nothing for null, and reports whether the column can hold it.
	physical func(dst []byte, p unsafe.Pointer) ([]byte, bool)
	// parse is the inverse of the type's String method, for values other than the zero value.
	parse func(string) (any, bool)
}

var (
	numberType = reflect.TypeFor[numeric.Number]()
	addrType   = reflect.TypeFor[netip.Addr]()
	prefixType = reflect.TypeFor[netip.Prefix]()
)

var opaqueStructs = map[reflect.Type]*opaqueStruct{
	numberType: {
		column: types.Numeric,
		reads:  types.IsExact,
		set: func(p unsafe.Pointer, t arrow.DataType, v types.Value) bool {
			*(*numeric.Number)(p) = types.NumberOf(t, v)
			return true
		},
		physical: func(dst []byte, p unsafe.Pointer) ([]byte, bool) { return (*numeric.Number)(p).Encode(dst), true },
		parse:    func(s string) (any, bool) { return numeric.Parse(s) },
	},
	addrType: {
		column:   types.Inet,
		nullable: true,
		reads:    types.IsNetwork,
		set: func(p unsafe.Pointer, _ arrow.DataType, v types.Value) bool {
			prefix := types.AddressOf(v.Bytes)
			*(*netip.Addr)(p) = prefix.Addr()
			return prefix.IsSingleIP()
		},
		physical: func(dst []byte, p unsafe.Pointer) ([]byte, bool) {
			a := *(*netip.Addr)(p)
			return appendPrefix(dst, netip.PrefixFrom(a, a.BitLen())), a.Zone() == ""
		},
		parse: func(s string) (any, bool) {
			a, err := netip.ParseAddr(s)
			return a, err == nil
		},
	},
	prefixType: {
		column:   types.Inet, // unlike a cidr, a Prefix may have bits after its length
		nullable: true,
		reads:    types.IsNetwork,
		set: func(p unsafe.Pointer, _ arrow.DataType, v types.Value) bool {
			*(*netip.Prefix)(p) = types.AddressOf(v.Bytes)
			return true
		},
		physical: func(dst []byte, p unsafe.Pointer) ([]byte, bool) {
			return appendPrefix(dst, *(*netip.Prefix)(p)), true
		},
		parse: func(s string) (any, bool) {
			prefix, _ := netip.ParsePrefix(s) // any invalid prefix becomes the zero value
			return prefix, true
		},
	},
}

func appendPrefix(dst []byte, p netip.Prefix) []byte {
	if !p.IsValid() {
		return dst
	}
	return types.AppendAddress(dst, p)
}

// textOf returns the form in which a Codec stores an opaqueStruct. It is empty for the zero value.
func textOf(v reflect.Value) string {
	if v.IsZero() {
		return ""
	}
	return v.Interface().(fmt.Stringer).String()
}

// opaqueStructOf reads a column into a field whose type is an opaqueStruct.
func (b *binding) opaqueStructOf(f field, at location) binder {
	set := opaqueStructs[f.typ].set
	return withVector(func(c *vector.Vector) step {
		return step{nulls: c.Nulls, set: func(p unsafe.Pointer, i int) {
			if !set(p, c.Type, c.Value(i)) {
				b.misfit(f, c, i, at)
			}
		}}
	})
}

// floatOfNumeric reads a Numeric into the nearest float64.
func (b *binding) floatOfNumeric(f field, at location) binder {
	return withVector(func(c *vector.Vector) step {
		return step{nulls: c.Nulls, set: func(p unsafe.Pointer, i int) {
			x := numeric.Decode(c.String(i))
			v := x.Float64()
			*(*float64)(p) = v
			overflows, underflows := math.IsInf(v, 0) && x.IsFinite(), v == 0 && x.Sign() != 0
			if overflows || underflows {
				b.misfit(f, c, i, at)
			}
		}}
	})
}

func (b *binding) misfit(f field, c *vector.Vector, i int, at location) {
	b.fail("column %q is %.60s, but %s has type %s", at.column, types.Format(c.Type, c.Value(i)), b.goName(at), f.typ)
}

// isText reports whether the physical values of t are strings that equal their text form.
func isText(t arrow.DataType) bool { return t.ID() == arrow.STRING || types.Describe(t).Textual }

// holdsUUID reports whether a Go type can hold the bytes of column type t, which is a UUID.
func holdsUUID(goType reflect.Type, t arrow.DataType) bool {
	return types.Is(t, types.UUID) && goType.Kind() == reflect.Array && goType.Len() == types.UUIDSize &&
		goType.Elem() == reflect.TypeFor[byte]()
}
