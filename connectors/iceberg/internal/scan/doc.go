// Package scan reads the data files of an Iceberg table with package parquet. The source, the
// sink's compaction and its search for keys all use it, so they agree on the rows of a table.
//
//	files, err := t.FilesOf(ctx, snapshot)
//	options := scan.Options{Fields: t.CurrentSchema().Fields()}
//	for _, task := range scan.Plan(t, files) {
//		rows, err := scan.New(t, cache).Open(ctx, task, options)
//		b, err := rows.Next() // until io.EOF
//	}
//
// It follows the table specification, and Iceberg's Java reader where that leaves a choice.
//
// # Columns
//
// A field is the value of the file's identity partition, or else the stored field with its ID, or
// else its initial default, or else null. A file without IDs gets them from the table's name
// mapping. Values are promoted to the field's current type.
//
// # Deletes
//
// All deletes of a data file become one bitmap of row positions before its first row is returned.
// Equality deletes need a pass over their columns for that. The bitmap makes any position a place
// to resume, and lets a changelog subtract the deletes of two snapshots whatever their kind.
//
// Only Parquet files can be read, and Puffin files with deletion vectors.
//
// # Rationale
//
// The scan of iceberg-go is not used. It compares equality keys in the physical type of each file,
// and cannot read INT96. In a compaction, such a wrong read would become a wrong table. The price
// is that this package must keep up with Iceberg's rules for deletes and columns.
package scan
