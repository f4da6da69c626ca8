// Package file reads and writes files: Parquet, Arrow IPC, CSV and JSON lines.
//
// A Source is a file, a folder, a glob (** crosses folders), a file:// URL, a bucket's URL, or "-"
// for standard input. A position is a number of rows (Parquet, Arrow) or of bytes of the
// decompressed text (CSV, JSON lines), and reading resumes exactly there.
//
// # Files that change
//
// Each split is one version of a file, and its reader never returns a row of another version: a local
// file is checked after each chunk, and every request for an object names the version. If a watched
// file has changed or cannot be read, the reader returns connectors.SetAside. Without Watch, it fails.
//
// A poll decides what became of each file. It runs at every start and, with Watch, at that interval.
// If a new or changed file begins with the rows that the job has read from a known one, its split
// replaces the known split and starts at its position. Any decision that may lose or duplicate rows
// comes with a warning that names the file. docs/input.md lists the cases and the limits.
//
// # Types
//
// The types of CSV and JSON lines come from a Schema or a struct (Like), or are inferred at the
// job's first start and kept for the run. Inference reads everything up to 16 MiB. Of more input it
// reads the start, the middle and the end of several files, and of compressed files the start. A
// column is int64, float64, bool or a timestamp only if every value prints back the same in that
// type. Otherwise it is text, as are zip codes (02134), telephone numbers (+49...) and integers
// beyond int64. A field that appears later and is not one of the inferred columns is not read. The
// reader counts such fields, and the job lists them when it ends.
//
// Parquet and Arrow files may have columns of types that a job cannot carry, such as lists,
// structs, maps and times of day, as long as the job does not use them. UUIDs are read as text.
// Times are kept in microseconds.
//
// A chunk holds about a megabyte, or one row if that is larger, and a reader decodes one chunk ahead.
// Columns of Parquet files are decoded in steps, within a memory limit; see package column.
//
// # Text
//
// Text may be compressed with gzip or zstd, which is recognized by its first bytes and not by its
// name. A compressed file can be read only from its beginning, so after a restart it is
// decompressed again up to the position.
//
// Lines end with LF, CR LF, or CR alone if the first one does. A text column of JSON lines takes
// every value: numbers, lists and objects as their JSON. In CSV, an empty field is a null and "" is
// an empty text, or a null in columns of other types. An empty line is skipped, but if there is
// only one column, it is a null. In both formats, binary values are base64, and times without a
// zone are UTC.
//
// # Standard input and pipes
//
// These can be read only once, by one process. Uncommitted data is kept in temporary files, so a
// restart within the process loses nothing. A new process needs the same data again from its
// beginning. It skips the committed part, and fails if that part has another checksum or is
// missing.
//
// # Sinks
//
// A Sink writes one file for each output of the job, as a whole or not at all, and names it after
// the output's id. If the file exists already, the output has been published before, and the sink
// leaves the file alone. With PartitionBy, an output has such a file in the folder of each partition,
// and a Source reads the values back from the names of these folders.
//
// The sink records in _sabot/owners which runs own its folder. Package run refuses to publish there from
// any other run.
package file
