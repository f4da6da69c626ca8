package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Table formats keep deleted and uncommitted data files next to live files, and only their logs
// distinguish them. Reading such a folder as plain files would return wrong rows, so it is refused.

// tableLog is the folder that marks the root of a table.
type tableLog struct {
	folder string
	suffix string // the folder must contain a file with this suffix
	kind   string
	advice error
}

// ErrIcebergTable is wrapped by the error for a URL that matches files of an Iceberg table.
var ErrIcebergTable = errors.New("use the iceberg connector")

var errExport = errors.New("export the current rows to a plain folder")

var tableLogs = []tableLog{
	{"_delta_log", "", "a Delta Lake table", errExport},
	{".hoodie", "", "a Hudi table", errExport},
	{"metadata", ".metadata.json", "an Iceberg table", ErrIcebergTable},
	{"_spark_metadata", "", "the output of a Spark streaming query", errExport},
}

func (l tableLog) refuse(root string) error {
	return sabot.WithKind(sabot.Invalid, &connectors.Fatal{Err: fmt.Errorf(
		"%s is %s: only its log (%s) says which files are current, and the file source does not read it; %w",
		root, l.kind, l.folder, l.advice)})
}

// insideTable reports whether a folder may be a data or partition folder of a table.
func insideTable(folder string) bool {
	name := path.Base(folder)
	return name == "data" || strings.Contains(name, "=")
}

// checkLocalTable returns an error if the files in a folder belong to a table.
func checkLocalTable(folder string, checked map[string]bool) error {
	if checked[folder] {
		return nil
	}
	checked[folder] = true
	for _, l := range tableLogs {
		entries, _ := os.ReadDir(filepath.Join(folder, l.folder)) // usually it does not exist
		if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), l.suffix) }) {
			return l.refuse(folder)
		}
	}
	// Delta Lake can also use random two-character prefixes as folders.
	if insideTable(folder) || len(filepath.Base(folder)) == 2 {
		return checkLocalTable(filepath.Dir(folder), checked)
	}
	return nil
}

// bucketTables detects table formats during one bucket listing.
type bucketTables struct {
	bucket  *bucketCall
	base    string // URL of the bucket
	prefix  string // of the listing
	literal bool   // the URL names a single object, which may belong to a table
	probed  bool
	found   map[string]tableLog // by the root of the table, which is empty or ends in a slash
	matched string              // the last key that the source reads
}

// see must be called with every listed key, in order.
func (t *bucketTables) see(key string) error {
	for _, l := range tableLogs {
		root, _, ok := strings.Cut(key, l.folder+"/")
		wholeElement := root == "" || strings.HasSuffix(root, "/")
		if !ok || !strings.HasSuffix(key, l.suffix) || !wholeElement {
			continue
		}
		if t.matched != "" && strings.HasPrefix(t.matched, root) {
			return l.refuse(t.base + "/" + root)
		}
		if t.found == nil {
			t.found = map[string]tableLog{}
		}
		t.found[root] = l
	}
	return nil
}

// check must be called with every key that the source reads.
func (t *bucketTables) check(ctx context.Context, key string) error {
	if t.literal {
		return nil
	}
	t.matched = key
	for root, l := range t.found {
		if strings.HasPrefix(key, root) {
			return l.refuse(t.base + "/" + root)
		}
	}
	if t.probed || !strings.HasSuffix(key, ".parquet") {
		return nil
	}
	t.probed = true
	return t.probe(ctx)
}

// probe looks for a log outside the listed prefix, as for the pattern table/dt=1/part-*.
func (t *bucketTables) probe(ctx context.Context) error {
	type location struct {
		root string
		log  tableLog
	}
	var possible []location
	for folder := path.Dir(t.prefix + "x"); ; folder = path.Dir(folder) {
		for _, l := range tableLogs {
			isListed := strings.HasPrefix(path.Join(folder, l.folder)+"/", t.prefix)
			if !isListed && !strings.Contains(path.Base(folder), "=") {
				possible = append(possible, location{folder, l})
			}
		}
		if !insideTable(folder) {
			break
		}
	}
	return concurrently(len(possible), func(i int) error {
		root, l := possible[i].root, possible[i].log
		prefix := path.Join(root, l.folder) + "/"
		for o, err := range t.bucket.list(ctx, prefix, "") {
			if connectors.IsTransient(err) { // other errors may mean that access is limited to the data
				return fmt.Errorf("list %s/%s: %w", t.base, prefix, err)
			}
			if err == nil && strings.HasSuffix(o.Key, l.suffix) {
				return l.refuse(t.base + "/" + root)
			}
			break
		}
		return nil
	})
}
