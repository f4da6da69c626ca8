package file

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// Sinks use Hive-style partitioning: one folder level, column=value, per partition column. Both
// parts are percent-encoded, so that any string round-trips as a single path element.

const (
	// hiveNull is how Hive and Spark write a null partition value.
	hiveNull = "__HIVE_DEFAULT_PARTITION__"
	// maxFolderBytes is the longest name that every file system accepts.
	maxFolderBytes = 255
	// maxPartitionPathBytes leaves space for the file name within the 900-byte limit on object
	// keys.
	maxPartitionPathBytes = 600
)

// escapedInNames lists the path, URL and glob metacharacters that Hive escapes.
const escapedInNames = "\"#%'*/:=?\\{}[]^\x7f"

// appendEscaped appends a percent-encoded column name or value.
func appendEscaped(dst []byte, text string) []byte {
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		// Object keys may not contain U+FFFD or invalid UTF-8, and no element may begin with a dot.
		leadingDot := i == 0 && r == '.'
		plain := r >= ' ' && r != utf8.RuneError && !strings.ContainsRune(escapedInNames, r) && !leadingDot
		for _, c := range []byte(text[i : i+n]) {
			if plain {
				dst = append(dst, c)
			} else {
				dst = fmt.Appendf(dst, "%%%02X", c)
			}
		}
		i += n
	}
	return dst
}

// unescaped reverses appendEscaped. A name with a stray percent sign is returned unchanged.
func unescaped(name string) string {
	if plain, err := url.PathUnescape(name); err == nil {
		return plain
	}
	return name
}

// folderNames formats the partition folders for the rows of a batch.
type folderNames struct {
	columns    []arrow.Array
	keys       []string // "column=" prefixes
	formatters []text.Formatter
}

func newFolderNames(by []int, rows arrow.RecordBatch) folderNames {
	var n folderNames
	for _, c := range by {
		n.columns = append(n.columns, rows.Column(c))
		n.keys = append(n.keys, string(appendEscaped(nil, rows.ColumnName(c)))+"=")
		n.formatters = append(n.formatters, text.PlainFormatter(rows.Column(c)))
	}
	return n
}

// appendTo appends a row's folder name for partition column k.
func (n folderNames) appendTo(dst []byte, k, row int) ([]byte, error) {
	dst = append(dst, n.keys[k]...)
	if n.columns[k].IsNull(row) {
		return append(dst, hiveNull...), nil
	}
	text, err := n.formatters[k](nil, row)
	if string(text) == hiveNull {
		return append(append(dst, "%5F"...), hiveNull[1:]...), err
	}
	return appendEscaped(dst, string(text)), err
}

// path returns a row's partition path, with a trailing slash.
func (n folderNames) path(row int) (string, error) {
	var path []byte
	for k := range n.columns {
		var err error
		if path, err = n.appendTo(path, k, row); err != nil {
			return "", err
		}
		path = append(path, '/')
	}
	return string(path), nil
}

// partitionValue extracts a partition value from a path, such as 2026-01-01 for dt in
// in/dt=2026-01-01/a.csv. The value is nil for null. If the key is repeated, the innermost folder
// wins.
func partitionValue(path, key string) (value []byte, ok bool) {
	folders := strings.Split(path, "/")
	for _, folder := range slices.Backward(folders[:len(folders)-1]) {
		k, v, has := strings.Cut(folder, "=")
		if !has || unescaped(k) != key {
			continue
		}
		if v == hiveNull {
			return nil, true
		}
		return []byte(unescaped(v)), true
	}
	return nil, false
}

// inPartition returns a key's base name, and reports whether all its folders are partition folders.
func inPartition(key string) (name string, ok bool) {
	folders := strings.Split(key, "/")
	name, folders = folders[len(folders)-1], folders[:len(folders)-1]
	return name, !slices.ContainsFunc(folders, func(f string) bool { return strings.Index(f, "=") < 1 })
}

// tooLong returns the rows whose partition path would be too long.
func tooLong(by []int, rows arrow.RecordBatch) (_ []connectors.Refusal, err error) {
	if !maybeTooLong(by, rows) {
		return nil, nil
	}
	names := newFolderNames(by, rows)
	var refused []connectors.Refusal
	var name []byte
	for row := range int(rows.NumRows()) {
		all := 0
		for k, c := range by {
			if name, err = names.appendTo(name[:0], k, row); err != nil {
				return nil, err
			}
			if all += 1 + len(name); len(name) <= maxFolderBytes && all <= maxPartitionPathBytes {
				continue
			}
			refused = append(refused, connectors.Refusal{
				Row:    row,
				Reason: fmt.Sprintf("the value of column %q is too long for a folder name", rows.ColumnName(c)),
				Column: rows.ColumnName(c),
				Remedy: "partition by a column with shorter values, such as a hash of this one",
			})
			break
		}
	}
	return refused, nil
}

// maybeTooLong is a cheap, conservative check that lets tooLong skip formatting most batches.
func maybeTooLong(by []int, rows arrow.RecordBatch) bool {
	const fixed = 45 // upper bound for a formatted fixed-width value
	all := 0
	for _, c := range by {
		if t := rows.Column(c).DataType(); t.ID() == arrow.EXTENSION || types.IsNested(t) {
			return true // there is no cheap bound on the length of its text
		}
		longest := fixed
		if values, ok := rows.Column(c).(interface{ ValueLen(int) int }); ok {
			for row := range int(rows.NumRows()) {
				longest = max(longest, 4*values.ValueLen(row)) // covers base64 and percent-encoding
			}
		}
		size := 3*len(rows.ColumnName(c)) + 2 + longest
		all += size
		if size > maxFolderBytes {
			return true
		}
	}
	return all > maxPartitionPathBytes
}
