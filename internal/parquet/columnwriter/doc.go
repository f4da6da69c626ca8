// Package columnwriter writes Parquet files from Arrow arrays, several times as fast as the writers of arrow-go.
//
//	w, err := columnwriter.New(to, schema)
//	err = w.Write(rows)      // any number of times
//	err = w.EndRowGroup()    // when the row group is large enough
//	err = w.Close()          // writes the footer
//
// It supports flat columns only: Supports reports whether a schema has no others. Package column decodes the files
// again, and any other reader of Parquet does too, because they use only the oldest encodings:
//
//	column chunk = [dictionary page] data page...
//	data page    = header, then compressed by Snappy: levels (1 bit for each row: has it a value?), values
//	values       = plain, or indexes in the dictionary as runs and packed bits
//
// Each column collects plain values until they fill a page, and then decides how to encode them. A column begins with
// a dictionary. It goes on without one when most values of its first page are different, or when the dictionary is
// full. Finished pages wait in memory until the row group ends, because the chunks of a row group follow one another.
//
// Equal rows in equal batches give equal bytes. Arrow-go builds and writes the footer.
package columnwriter
