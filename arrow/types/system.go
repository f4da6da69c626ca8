package types

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

// systemPrefix keeps the names of system types apart from the aliases oid and name, which declare
// columns of the types int64 and string.
const systemPrefix = "pg_"

// systemTable has the types of PostgreSQL's catalog. They are not in the table of column types,
// because only queries over the catalog produce them.
var systemTable = func() (all []*Descriptor) {
	add := func(names string, d Descriptor) {
		for name := range strings.FieldsSeq(names) {
			d.Name = systemPrefix + name
			all = append(all, newExtension(new(d), Extension{}).entry)
		}
	}
	add("name char", Descriptor{Textual: true, character: true, parse: parseString, format: formatString})
	add("int2vector oidvector", Descriptor{Textual: true, parse: parseVector, format: formatString})
	add("oid xid", Descriptor{identifier: true, parse: parseOID, format: formatOID})
	add("regclass regcollation regconfig regdictionary regnamespace regoper regoperator regproc regprocedure "+
		"regrole regtype", Descriptor{identifier: true, parse: parseReference, format: formatOID, keyForm: onlyOID})
	return all
}()

// The system types that have rules of their own.
var (
	// OID is an object identifier. Its physical value is OIDSize bytes in big-endian order.
	OID = System("oid")
	// SystemName and SystemChar are the strings that PostgreSQL calls name and "char".
	SystemName, SystemChar = System("name"), System("char")

	int2Vector, oidVector = System("int2vector"), System("oidvector")
)

// OIDSize is the number of bytes in an OID.
const OIDSize = 4

// System returns the type that PostgreSQL's catalog has under a name, such as regclass, or nil.
func System(name string) arrow.DataType {
	for _, d := range systemTable {
		if d.Name[len(systemPrefix):] == name {
			return d.Type
		}
	}
	return nil
}

// IsOID reports whether the physical values of t begin with an OID.
func IsOID(t arrow.DataType) bool { return Describe(t).identifier }

// IsReference reports whether t is a type such as regclass, which compares as an OID and prints as
// a name. Its physical value has both. Parse has no catalog, so it takes both too: "1259 pg_class".
func IsReference(t arrow.DataType) bool { return IsOID(t) && Describe(t).keyForm != nil }

// VectorElement returns the type of the elements of an int2vector or an oidvector, and otherwise
// nil. The physical value of such a vector is its text: numbers with a space between them.
func VectorElement(t arrow.DataType) arrow.DataType {
	switch {
	case Is(t, int2Vector):
		return Int16
	case Is(t, oidVector):
		return OID
	}
	return nil
}

// OIDOf returns the number in a physical value of a type for which IsOID is true.
func OIDOf(v string) uint32 { return binary.BigEndian.Uint32(bytesOf(v)) }

// parseOID also accepts a negative int32, and takes its bits, as PostgreSQL does.
func parseOID(_ arrow.DataType, s string) (Value, bool) {
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64)
	valid := err == nil && n >= math.MinInt32 && n <= math.MaxUint32
	return bytesValue(binary.BigEndian.AppendUint32(nil, uint32(n))), valid
}

func parseReference(t arrow.DataType, s string) (Value, bool) {
	number, name, _ := strings.Cut(s, " ")
	v, ok := parseOID(t, number)
	if OIDOf(v.Bytes) == 0 {
		name = "-"
	}
	return Value{Bytes: v.Bytes + name}, ok
}

func formatOID(dst []byte, _ arrow.DataType, v Value) []byte {
	if len(v.Bytes) == OIDSize {
		return strconv.AppendUint(dst, uint64(OIDOf(v.Bytes)), 10)
	}
	return append(dst, v.Bytes[min(OIDSize, len(v.Bytes)):]...)
}

func onlyOID(dst []byte, _ arrow.DataType, v string) []byte {
	return append(dst, v[:min(OIDSize, len(v))]...)
}

func parseVector(_ arrow.DataType, s string) (Value, bool) {
	numbers := strings.Fields(s)
	for _, number := range numbers {
		if _, ok := parseOID(nil, number); !ok {
			return Value{}, false
		}
	}
	return Value{Bytes: strings.Join(numbers, " ")}, true
}

// appendVectorJSON writes a vector as an array. As in PostgreSQL, an OID is a string.
func appendVectorJSON(dst []byte, element arrow.DataType, vector string) []byte {
	numbers := strings.Fields(vector)
	for i := 0; IsOID(element) && i < len(numbers); i++ {
		numbers[i] = strconv.Quote(numbers[i])
	}
	return append(dst, "["+strings.Join(numbers, ",")+"]"...)
}
