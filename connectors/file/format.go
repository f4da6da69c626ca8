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
	Avro    Format = "avro"    // .avro: object container files; see Source.Avro
	CSV     Format = "csv"     // .csv
	JSONL   Format = "jsonl"   // .jsonl, .ndjson: one object per line
	// JSON, for .json, also reads arrays, and pretty-printed or concatenated documents. Sinks write
	// JSON lines.
	JSON  Format = "json"
	Lines Format = "lines" // plain text, as one string column named line; for sources only
)

func (f Format) isJSON() bool { return f == JSON || f == JSONL }

func (f Format) isText() bool { return f.isJSON() || f == CSV || f == Lines }

var byExtension = map[string]Format{
	".parquet": Parquet,
	".pq":      Parquet,
	".arrow":   Arrow,
	".arrows":  Arrow,
	".feather": Arrow,
	".ipc":     Arrow,
	".avro":    Avro,
	".csv":     CSV,
	".jsonl":   JSONL,
	".ndjson":  JSONL,
	".json":    JSON,
}

// formatOf returns the configured format or, if it is empty, the format for the path's extension.
func formatOf(path string, configured Format) (Format, error) {
	switch configured {
	case Parquet, Arrow, Avro, CSV, JSONL, JSON, Lines:
		return configured, nil
	case "":
	default:
		return "", invalidf("unknown file format %q; use one of %s, %s, %s, %s, %s, %s or %s",
			configured, Parquet, Arrow, Avro, CSV, JSON, JSONL, Lines)
	}
	name, packed := trimCompression(path)
	f, ok := byExtension[strings.ToLower(filepath.Ext(name))]
	if packed && ok && !f.isText() {
		return "", invalidf(
			"%s: only CSV and JSON lines can be read from compressed files, not %s; decompress it first",
			path, f)
	}
	if ok {
		return f, nil
	}
	return "", invalidf("%s: the extension %q does not name a format; name the file .parquet, .arrow, .avro, .csv or "+
		".jsonl, or set the option format, as in format = 'json'",
		path, filepath.Ext(path))
}

// withoutQuery returns a URL that the user has written, without any parameters of its bucket.
func withoutQuery(url string) string {
	if remote(url) {
		url, _, _ = strings.Cut(url, "?")
	}
	return url
}
