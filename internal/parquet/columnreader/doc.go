// Package columnreader decodes the columns of Parquet files into Arrow arrays, several times as fast as the
// readers of arrow-go.
//
//	r := column.NewReader(pages, field.Type, optional, mem)
//	rows, err := r.Next(8192) // the next rows, or fewer at the end
//
// It takes decompressed pages from arrow-go, and decodes numbers, dates, timestamps, texts and binary
// values that are plain or refer to a dictionary. Nearly all writers use only these encodings. For any
// other page, Next returns ErrUnsupported, and the caller reads the column with arrow-go.
//
// A dictionary is decoded once for each row group. A value is then copied once, from the dictionary or
// the page into the array.
//
// Malformed pages cause errors or panics, but never an access outside the page. The caller recovers.
package columnreader
