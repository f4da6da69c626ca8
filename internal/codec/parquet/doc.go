// Package parquet reads and writes Parquet files as Arrow batches, for file and table connectors.
//
//	f, err := parquet.Open(name, in)
//	s, err := f.Scan(parquet.ScanOptions{Columns: []int{0, 3}, StartRow: position})
//	rows, selection, err := s.Next() // until io.EOF
//
// Columns are addressed by index, so callers can resolve them by name or by field ID. A scan
// returns every row in file order, so a row count serves as a resume position or for positional
// deletes. Of a nested column, a scan fetches and decodes only the requested fields.
//
// A scan with a filter uses late materialization (Abadi et al., "Materialization Strategies in a
// Column-Oriented DBMS", ICDE 2007): it decodes the filter's columns first, and the other columns
// only for selected rows. Page checksums are verified before any row of a column chunk is returned,
// decoding has a memory limit, and a malformed file never causes a panic.
//
// A scan of a remote file requests the column chunks of later row groups while it decodes.
//
// Package columnreader decodes flat columns in the common encodings, and package assembly all other
// columns. Package columnwriter writes the column types of jobs, and arrow-go any other type.
//
// A filter does not use the statistics of row groups. They say nothing about NaN or about the event
// times of the skipped rows, and decoding the filter's few columns is cheap.
package parquet
