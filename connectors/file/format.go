package file

import (
	"path/filepath"
	"strings"
)

// Format is a file format.
type Format string

// The supported formats. If Format is empty, the file extension selects the format.
const (
	Parquet Format = "parquet" // .parquet, .pq
	Arrow   Format = "arrow"   // .arrow, .feather, .ipc: the Arrow IPC file format; .arrows: the stream format
	CSV     Format = "csv"     // .csv
	JSONL   Format = "jsonl"   // .jsonl, .ndjson, .json: one object per line
)

var byExtension = map[string]Format{
	".parquet": Parquet,
	".pq":      Parquet,
	".arrow":   Arrow,
	".arrows":  Arrow,
	".feather": Arrow,
	".ipc":     Arrow,
	".csv":     CSV,
	".jsonl":   JSONL,
	".ndjson":  JSONL,
	".json":    JSONL,
}

// formatOf returns the configured format or, if it is empty, the format for the path's extension.
func formatOf(path string, configured Format) (Format, error) {
	switch configured {
	case Parquet, Arrow, CSV, JSONL:
		return configured, nil
	case "":
	default:
		return "", invalidf("unknown file format %q; use one of %s, %s, %s or %s",
			configured, Parquet, Arrow, CSV, JSONL)
	}
	if remote(path) {
		path, _, _ = strings.Cut(path, "?")
	}
	name, packed := trimCompression(path)
	f, ok := byExtension[strings.ToLower(filepath.Ext(name))]
	if packed && ok && f != CSV && f != JSONL {
		return "", invalidf(
			"%s: only CSV and JSON lines can be read from compressed files, not %s; decompress it first",
			path, f)
	}
	if ok {
		return f, nil
	}
	return "", invalidf("%s: the extension %q does not name a format; "+
		"name the file .parquet, .arrow, .csv or .jsonl, or set Format (format in a job file)",
		path, filepath.Ext(path))
}
