package columnwriter

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/parquet"
)

// A page begins with a struct in Thrift's compact protocol. Each field has a byte with its type and its distance from
// the number of the field before it. All numbers here are 32 bits wide, in zigzag encoding.
const (
	typeNumber = 5
	typeStruct = 12
	stop       = 0 // ends a struct

	dataPage       = 0 // types of pages
	dictionaryPage = 2
)

// appendDataHeader appends the header of a data page.
func appendDataHeader(b []byte, size, compressed, rows int, e parquet.Encoding) []byte {
	b = appendNumbers(b, dataPage, size, compressed)
	b = append(b, 2<<4|typeStruct) // field 5: data_page_header
	b = appendNumbers(b, rows, int(e), int(parquet.Encodings.RLE), int(parquet.Encodings.RLE))
	return append(b, stop, stop)
}

// appendDictionaryHeader appends the header of a dictionary page.
func appendDictionaryHeader(b []byte, size, compressed, values int) []byte {
	b = appendNumbers(b, dictionaryPage, size, compressed)
	b = append(b, 4<<4|typeStruct) // field 7: dictionary_page_header
	b = appendNumbers(b, values, int(parquet.Encodings.Plain))
	return append(b, stop, stop)
}

// appendNumbers appends the first fields of a struct.
func appendNumbers(b []byte, fields ...int) []byte {
	for _, v := range fields {
		b = append(b, 1<<4|typeNumber)
		b = binary.AppendVarint(b, int64(v))
	}
	return b
}
