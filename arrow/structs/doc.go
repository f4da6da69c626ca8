// Package structs converts between Go structs and Arrow columns.
//
// The exported fields of a struct are its columns. Field QuietFrom is column quiet_from, unless a
// sabot or json tag gives another name; the sabot tag wins. The name "-" excludes a field. The
// fields of an embedded struct are columns, too. These types are supported at any depth, as are
// types derived from them:
//
//	bool                          bool
//	int, int64                    int64
//	int8, int16, int32            the same
//	uint, uint64                  uint64
//	uint8, uint16, uint32         the same
//	float32, float64              the same
//	string, []byte                utf8, binary
//	time.Time                     timestamptz
//	time.Duration                 int64, in microseconds
//	types.TimeOfDay               time
//	calendar.Interval             interval
//	numeric.Number                numeric
//	netip.Addr, netip.Prefix      inet; the zero value is null
//	struct                        struct
//	[]T, [N]T                     list; a nil slice is null
//	map[K]V                       map; a nil map is null
//	[N]byte                       binary, or utf8 if it marshals as text, like a UUID
//	json.RawMessage, any          json; nil is null
//	a pointer to any of these     the same, nullable
//
// A decimal or numeric column can be read into a numeric.Number, a string, which receives all
// digits, or a float64. A time column can also be read into a time.Duration since midnight, and so
// can an interval. A uuid can be read into a [16]byte, and a cidr like an inet. Every
// types.Extension, such as an enum, a range or char(n), can be read into a string, which receives
// its text form. A row fails if a numeric is outside the range of a float64, or a network is read
// into a netip.Addr.
//
// A struct may read a subset of a column's fields, and any type can be read from a json column. A
// field without a column is an error, unless it has the tag sabot:",optional". A null is an error
// for its row, unless the field is nullable above, is optional, or has the json option omitempty or
// omitzero. It then reads as the zero value. Zero values are always written.
//
// Decoder reads rows from columns, and Encoder writes them. Both compile a type to closures over
// field offsets, and need reflection per row mainly for maps. Codec serializes values for state.
package structs
