package columnwriter

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/parquet"
)

// Page headers use Thrift's compact protocol. Each field starts with a byte that holds its ID delta
// and its type. Integers are zigzag varints.
const (
	typeNumber = 5
	typeStruct = 12
	stop       = 0 // ends a struct

	dataPage       = 0 // page types
	dictionaryPage = 2
)

func appendDataHeader(b []byte, size, compressed, rows int, e parquet.Encoding) []byte {
	b = appendNumbers(b, dataPage, size, compressed)
	b = append(b, 2<<4|typeStruct) // field 5: data_page_header
	b = appendNumbers(b, rows, int(e), int(parquet.Encodings.RLE), int(parquet.Encodings.RLE))
	return append(b, stop, stop)
}

func appendDictionaryHeader(b []byte, size, compressed, values int) []byte {
	b = appendNumbers(b, dictionaryPage, size, compressed)
	b = append(b, 4<<4|typeStruct) // field 7: dictionary_page_header
	b = appendNumbers(b, values, int(parquet.Encodings.Plain))
	return append(b, stop, stop)
}

// appendNumbers appends i32 fields with consecutive IDs.
func appendNumbers(b []byte, fields ...int) []byte {
	for _, v := range fields {
		b = append(b, 1<<4|typeNumber)
		b = binary.AppendVarint(b, int64(v))
	}
	return b
}
