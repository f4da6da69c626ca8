// Package file reads and writes Parquet, Arrow IPC, Avro, CSV and JSON files.
//
// A Source reads a file, a folder, a glob (** matches subfolders), a file:// or bucket URL, or "-"
// for standard input. A position is a row count for Parquet and Arrow, and a byte offset in the
// decompressed text for CSV and JSON lines.
//
// # Files that change
//
// Each split is one version of a file. Readers check a local file after every chunk, and read
// objects with conditional requests. If a watched file changes or is unreadable, its reader returns
// connectors.SetAside. Without Watch, the job fails.
//
// A poll runs at every start and at the Watch interval. It merge-joins the listing with the ledger
// of known files, and identifies files by inode and content fingerprint, as Filebeat and Vector
// do. If a checksum confirms that a file starts with the rows consumed from a known file, it
// resumes at that file's position. Every decision that may lose or duplicate rows produces a
// warning that names the file. docs/connectors/files.md lists the cases and limits. With S3
// notifications, most polls cover only the key ranges around the notified objects.
//
// A large Parquet file may have several splits; see parts.go.
//
// # Event time
//
// A split is one unordered unit, so the watermark passes its rows only when it ends. The statistics
// of a Parquet file let it advance after each row group. The appended lines that a poll finds in a
// file are a new split, so the watermark follows a growing file. A pipe has no end, and is read
// like a topic.
//
// # Buckets
//
// A small object is downloaded once. A remotefile.Cache carries it from the poll that fingerprints
// it, through schema inference, to its reader in the same process. If an object is large, the poll
// reads only its first and last bytes. Opening a file starts the first requests for
// OpenRequest.Upcoming, and package remotefile reads ahead within a file.
//
// A failed request voids the result of the whole call, whatever a decoder has made of the error.
//
// # Types
//
// The schema of CSV and JSON lines is declared, or inferred once at the run's first start. Inputs
// above 16 MiB are sampled. Package infer implements the rules. Fields that appear only later are
// not read, but are counted and reported.
//
// Parquet and Arrow files may contain unsupported types, such as unions, if the job does not use
// these columns. Timestamps are converted to microseconds.
//
// # Text formats
//
// Compression is detected by its magic number. Resuming a compressed file decompresses it
// again up to the position.
//
// Lines end with LF or CRLF, or with a bare CR if the first line does. In JSON lines, a string
// column accepts any value as its JSON text. In CSV, an empty field is null, and "" is an empty
// string in a string column. Empty lines are skipped, except in a single-column CSV file, where
// they are nulls. Binary values are base64, and timestamps without a zone are UTC.
//
// Package jsonstream splits JSON documents into records. A position in such a file also records
// whether the reader is inside an array.
//
// # Pipes
//
// Uncommitted data from a pipe is spooled to temporary files for replay. A new process must receive
// the same data from the beginning: it skips the committed prefix and verifies its checksum.
//
// # Sinks
//
// A Sink names each file after its output's ID and creates it only if absent, which makes
// publishing idempotent. It records the runs that own the folder in _sabot/owners, and other runs
// may not publish there.
//
// # Rationale
//
// S3 can start a listing at a name, but not at a time. By default, each poll therefore lists the
// whole folder. If the user promises that new names sort last, most polls list only the end.
package file
