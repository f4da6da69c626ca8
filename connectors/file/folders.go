package file

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors"
)

// Rows of a partition lie in a folder column=value. The column and the value are percent-encoded, so
// that the name has one element of a path and every text can be read back.

const (
	// hiveNull is the value of rows without one, as Hive, Spark and others write it.
	hiveNull = "__HIVE_DEFAULT_PARTITION__"
	// longestFolder is the longest name that every file system accepts.
	longestFolder = 255
	// longestFolders limits all folders of a file together. A key of a bucket has at most 900 bytes, of
	// which the file's own name needs some.
	longestFolders = 600
)

// escapedInNames are the characters that Hive encodes, apart from control characters. Some separate
// the parts of a path or URL, others have a meaning in patterns.
const escapedInNames = "\"#%'*/:=?\\{}[]^\x7f"

// appendEscaped appends a column or value as a part of a folder's name.
func appendEscaped(dst []byte, text string) []byte {
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		// Buckets refuse the replacement character, also where it stands for invalid bytes, and names
		// that begin with a dot.
		plain := r >= ' ' && r != utf8.RuneError && !strings.ContainsRune(escapedInNames, r) && (i > 0 || r != '.')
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

// unescaped decodes %3A and the like. A name with a stray percent sign stays as it is.
func unescaped(name string) string {
	if plain, err := url.PathUnescape(name); err == nil {
		return plain
	}
	return name
}

// folderNames appends the names of the folders of rows.
type folderNames struct {
	columns []arrow.Array
	keys    []string // the first part of the names: column=
	texts   []text.Formatter
}

func newFolderNames(by []int, rows arrow.RecordBatch) folderNames {
	var n folderNames
	for _, c := range by {
		n.columns = append(n.columns, rows.Column(c))
		n.keys = append(n.keys, string(appendEscaped(nil, rows.ColumnName(c)))+"=")
		n.texts = append(n.texts, text.PlainFormatter(rows.Column(c)))
	}
	return n
}

// appendTo appends the name of the folder of a row for one of the partition columns.
func (n folderNames) appendTo(dst []byte, k, row int) ([]byte, error) {
	dst = append(dst, n.keys[k]...)
	if n.columns[k].IsNull(row) {
		return append(dst, hiveNull...), nil
	}
	text, err := n.texts[k](nil, row)
	if string(text) == hiveNull {
		return append(append(dst, "%5F"...), hiveNull[1:]...), err
	}
	return appendEscaped(dst, string(text)), err
}

// path returns the folders of a row, each with a slash behind it.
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

// partitionValue returns the value of a key in the folders of a path: 2026-01-01 for dt in
// in/dt=2026-01-01/a.csv. It is nil for rows without a value. The innermost folder counts.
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

// inPartition reports whether all folders of an object's key are those of partitions, and returns the
// rest of the key.
func inPartition(key string) (name string, ok bool) {
	folders := strings.Split(key, "/")
	name, folders = folders[len(folders)-1], folders[:len(folders)-1]
	return name, !slices.ContainsFunc(folders, func(f string) bool { return strings.Index(f, "=") < 1 })
}

// Refused implements connectors.Refuser. It refuses rows whose values are too long for the name of a
// folder.
func (s Sink) Refused(_ context.Context, rows arrow.RecordBatch) ([]connectors.Refusal, error) {
	by, err := s.partitionColumns(rows.Schema())
	if err != nil || !maybeTooLong(by, rows) {
		return nil, err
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
			if all += 1 + len(name); len(name) <= longestFolder && all <= longestFolders {
				continue
			}
			refused = append(refused, connectors.Refusal{
				Row:    row,
				Reason: fmt.Sprintf("the value of column %q is too long for the name of a folder", rows.ColumnName(c)),
				Column: rows.ColumnName(c),
				Remedy: "partition by a column with shorter values, such as a hash of this one",
			})
			break
		}
	}
	return refused, nil
}

// maybeTooLong reports whether a row may have folders with too long a name. It only adds up the
// longest values.
func maybeTooLong(by []int, rows arrow.RecordBatch) bool {
	const fixed = 45 // no value of fixed width needs more
	all := 0
	for _, c := range by {
		longest := fixed
		if texts, ok := rows.Column(c).(interface{ ValueLen(int) int }); ok {
			for row := range int(rows.NumRows()) {
				longest = max(longest, 4*texts.ValueLen(row)) // base64 of binary, or three for each byte
			}
		}
		size := 3*len(rows.ColumnName(c)) + 2 + longest
		if all += size; size > longestFolder {
			return true
		}
	}
	return all > longestFolders
}
