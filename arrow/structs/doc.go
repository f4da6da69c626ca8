// Package structs converts between Go structs and Arrow columns.
//
// The exported fields of a struct are its columns. Field QuietFrom is column quiet_from, unless a
// tag such as sabot:"name" gives another name. The tag sabot:"-" leaves a field out. The fields of
// an embedded struct are columns, too. These types are supported, and types derived from them:
//
//	bool                          bool
//	int, int64                    int64
//	int8, int16, int32            the same
//	uint, uint64                  uint64
//	uint8, uint16, uint32         the same
//	float32, float64              the same
//	string, []byte                utf8, binary
//	time.Time                     timestamp[us], in UTC
//	time.Duration                 int64, in microseconds
//	types.TimeOfDay               time
//	a pointer to any of these     the same, nullable
//
// A decimal column can be read into a string, which receives all digits, or into a float64. A time
// column can also be read into a time.Duration since midnight.
//
// Decoder reads rows from columns, and Encoder writes them. Both use reflection only to find field
// offsets, not per row. Codec serializes whole values, including nested values, for state.
package structs
