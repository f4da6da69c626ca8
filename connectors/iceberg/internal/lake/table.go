package lake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/iceberg-go"
	iceio "github.com/apache/iceberg-go/io"
	"github.com/apache/iceberg-go/table"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Concurrency limits the requests of one operation that are in flight.
const Concurrency = 16

// filePrefix begins the names of all files that this package may delete as orphans.
const filePrefix = "sabot-"

const engineName = "sabot"

// creatorProperty marks the tables from Create.
const creatorProperty = "sabot.created"

// Table is a handle on a table. Metadata is that of the last Load or commit.
type Table struct {
	table.Metadata
	Storage *Storage

	pointer   pointer
	catalog   *Catalog          // may be nil
	proposal  *proposal         // may be nil
	lists     [2]manifestList   // the last two that were used, the latest first; a Diff needs both
	manifests map[string][]File // the live files of some manifests in lists
}

type manifestList struct {
	location  string
	manifests []iceberg.ManifestFile
}

// Open returns a handle without doing any I/O. Without a catalog, url is the table's folder or a metadata
// file. With one, it is the location of a new table, and may be empty. Its parameters apply to all files.
// The files must be in the table's folder, or in one of the others.
func Open(url string, c *Catalog, name []string, others ...string) (*Table, error) {
	location, query, hasQuery := strings.Cut(url, "?")
	if location = canonical(strings.TrimRight(location, "/")); location != "" && !strings.Contains(location, "://") {
		var err error
		if location, err = filepath.Abs(location); err != nil {
			return nil, err
		}
	}
	s := &Storage{others: others, buckets: map[bucketKey]objstore.Bucket{}}
	if hasQuery {
		s.query = "?" + query
	}
	t := &Table{Storage: s, catalog: c, manifests: map[string][]File{}}
	switch {
	case c != nil:
		t.pointer = c.open(name, location, s)
	case IsMetadataFile(location):
		t.pointer = pinned{location, s}
		s.home = folderOfVersion(location)
	default:
		s.root, s.home = location, location
		t.pointer = &folder{location: location, storage: s}
	}
	return t, nil
}

// Switch is like Open for another table of the same catalog, and passes the connections on to it. Unless it
// fails, t must no longer be used or closed.
func (t *Table) Switch(url string, name []string) (*Table, error) {
	next, err := Open(url, t.catalog, name, t.Storage.others...)
	if err == nil {
		t.Storage.passOn(next.Storage)
	}
	return next, err
}

// IsMetadataFile reports whether a location names one version of a table.
func IsMetadataFile(location string) bool {
	return strings.HasSuffix(location, ".metadata.json") || strings.HasSuffix(location, ".metadata.json.gz")
}

// folderOfVersion returns the folder of the table that a metadata file belongs to. The file's own claim
// cannot be trusted.
func folderOfVersion(location string) string {
	folder, _ := path.Split(canonical(location))
	return strings.TrimSuffix(strings.TrimSuffix(folder, "/"), "/metadata")
}

// Close releases the connections.
func (t *Table) Close() (err error) {
	if t.catalog != nil && t.catalog.client != nil {
		err = t.catalog.client.Close()
	}
	t.Storage.mu.Lock()
	defer t.Storage.mu.Unlock()
	return errors.Join(err, t.Storage.closeBuckets())
}

// Load reads the current version. The error is ErrNoTable if there is none.
func (t *Table) Load(ctx context.Context) error {
	metadata, err := t.pointer.load(ctx)
	if err != nil {
		return err
	}
	t.Metadata, t.proposal = metadata, nil
	if _, isREST := t.pointer.(*service); isREST { // only such a catalog controls the metadata
		t.Storage.setHome(t.folder())
	}
	t.Storage.mu.Lock()
	defer t.Storage.mu.Unlock()
	t.Storage.root = cmp.Or(t.Storage.root, t.folder())
	return nil
}

func (t *Table) folder() string { return canonical(strings.TrimRight(t.Location(), "/")) }

// Create creates the table in format 2 unless it exists, and loads it.
func (t *Table) Create(ctx context.Context, schema *iceberg.Schema, spec *iceberg.PartitionSpec,
	maintained bool) error {
	properties := iceberg.Properties{table.PropertyFormatVersion: "2", creatorProperty: "true"}
	if _, isFolder := t.pointer.(*folder); maintained || isFolder { // every load lists a folder's versions
		properties[table.MetadataDeleteAfterCommitEnabledKey] = "true"
		properties[table.MetadataPreviousVersionsMaxKey] = strconv.Itoa(keptVersions - 1)
	}
	if err := t.pointer.create(ctx, schema, spec, properties); err != nil {
		return err
	}
	return t.Load(ctx)
}

// IsOwn reports whether the loaded table comes from Create.
func (t *Table) IsOwn() bool { return t.isEnabled(creatorProperty, false) }

func (t *Table) isEnabled(property string, otherwise bool) bool {
	return isEnabled(t.Properties(), property, otherwise)
}

// isEnabled reads a property as Iceberg's Java library does, for which any text but "true" is false.
func isEnabled(properties iceberg.Properties, name string, otherwise bool) bool {
	if text, isSet := properties[name]; isSet {
		return strings.EqualFold(text, "true")
	}
	return otherwise
}

// CheckWritable returns an error of kind Invalid if commits would be wrong for the loaded table.
func (t *Table) CheckWritable() (err error) {
	f, isFolder := t.pointer.(*folder)
	switch _, isPinned := t.pointer.(pinned); {
	case isPinned:
		return errPinned
	case t.Version() != 2:
		err = fmt.Errorf("it has format version %d, and only version 2 can be written", t.Version())
	case isFolder && f.location != t.folder():
		err = fmt.Errorf("it was created in %s, where its metadata expects all files: write there, "+
			"or create a new table", t.Location())
	default:
		return nil
	}
	return base.WithKind(base.Invalid, err)
}

// Announce makes the loaded version visible to readers, in case its writer has died before it did so.
func (t *Table) Announce(ctx context.Context) error {
	if f, ok := t.pointer.(*folder); ok {
		return f.raiseHint(ctx)
	}
	return nil
}

// NewDataLocation returns an unused location for a data or delete file. Tag returns the tag again.
func (t *Table) NewDataLocation(tag string) string {
	return fmt.Sprintf("%s/%s%s-%s.parquet", t.dataFolder(), filePrefix, tag, t.newFileID())
}

// newFileID returns the end of a new file's name. It names the table, because tables can share a folder: a
// renamed table keeps its folder, which a new table with the old name then gets too.
func (t *Table) newFileID() string { return t.fileMark() + clock.Real().Random(12) }

func (t *Table) fileMark() string { return t.TableUUID().String()[:8] + "-" }

// hasWritten reports whether this package has written a file for this table.
func (t *Table) hasWritten(location string) bool {
	name := path.Base(location)
	return strings.HasPrefix(name, filePrefix) && strings.Contains(name, "-"+t.fileMark())
}

// Discard deletes new files that no commit has been attempted with.
func (t *Table) Discard(ctx context.Context, files []iceberg.DataFile) {
	for _, f := range files {
		_ = t.Storage.remove(ctx, f.FilePath()) // Expire deletes what remains
	}
}

// Tag returns the tag in a location from NewDataLocation, and "" for any other.
func Tag(location string) string {
	name, ours := strings.CutPrefix(location[strings.LastIndexByte(location, '/')+1:], filePrefix)
	if tag, _, ok := strings.Cut(name, "-"); ours && ok {
		return tag
	}
	return ""
}

func (t *Table) dataFolder() string { return subfolder(t.Metadata, table.WriteDataPathKey, "data") }
func (t *Table) metadataFolder() string {
	return subfolder(t.Metadata, table.WriteMetadataPathKey, "metadata")
}

func subfolder(t table.Metadata, property, name string) string {
	return strings.TrimRight(t.Properties().Get(property, strings.TrimRight(t.Location(), "/")+"/"+name), "/")
}

func (s *Storage) fileSystem(ctx context.Context) (iceio.IO, error) { return fileIO{ctx, s}, nil }

// Reader returns the loaded version as a table of iceberg-go. It is safe for concurrent use.
func (t *Table) Reader() *table.Table {
	return table.New(nil, t.Metadata, "", t.Storage.fileSystem, nil)
}

// Summary returns the operation and the properties of a snapshot. Format 1 need not have them.
func Summary(s *table.Snapshot) table.Summary {
	if s == nil || s.Summary == nil {
		return table.Summary{}
	}
	return *s.Summary
}

// IsEmpty reports whether a snapshot comes from a Change without files.
func IsEmpty(s *table.Snapshot) bool {
	summary := Summary(s)
	return summary.Properties["engine-name"] == engineName && summary.Operation == table.OpAppend &&
		summary.Properties["added-data-files"] == ""
}

// File is a live data or delete file.
type File struct {
	iceberg.DataFile
	entry    iceberg.ManifestEntry
	manifest string
}

// IsData reports whether f is a data file.
func (f File) IsData() bool { return f.ContentType() == iceberg.EntryContentData }

// IsCommitted reports whether f comes from a manifest.
func (f File) IsCommitted() bool { return f.entry != nil }

// Sequence returns the data sequence number of a committed file.
func (f File) Sequence() int64 { return f.entry.SequenceNum() }

// manifestsOf returns the manifests of a snapshot, which may be nil.
func (t *Table) manifestsOf(ctx context.Context, s *table.Snapshot) ([]iceberg.ManifestFile, error) {
	if s == nil {
		return nil, nil
	}
	for i, list := range t.lists {
		if list.location == s.ManifestList && s.ManifestList != "" {
			t.lists[0], t.lists[i] = list, t.lists[0]
			return list.manifests, nil
		}
	}
	manifests, err := readList(fileIO{ctx, t.Storage}, t.Metadata, s)
	if err != nil {
		return nil, err
	}
	t.lists = [2]manifestList{{s.ManifestList, manifests}, t.lists[0]}
	listed := map[string]bool{}
	for _, m := range slices.Concat(manifests, t.lists[1].manifests) {
		listed[m.FilePath()] = true
	}
	maps.DeleteFunc(t.manifests, func(location string, _ []File) bool { return !listed[location] })
	return manifests, nil
}

func liveFiles(m iceberg.ManifestFile) int { return int(m.AddedDataFiles() + m.ExistingDataFiles()) }

// Files returns the files of the current snapshot. If most is positive, it stops reading the manifests of
// data files once it has that many, newest first.
func (t *Table) Files(ctx context.Context, most int) ([]File, error) {
	all, err := t.manifestsOf(ctx, t.CurrentSnapshot())
	if err != nil {
		return nil, err
	}
	var chosen []iceberg.ManifestFile
	count := 0
	for _, m := range all {
		if m.ManifestContent() != iceberg.ManifestContentData {
			chosen = append(chosen, m)
		} else if most <= 0 || count < most {
			chosen, count = append(chosen, m), count+liveFiles(m)
		}
	}
	return t.filesIn(ctx, chosen)
}

// filesIn returns the live files of manifests, and caches them.
func (t *Table) filesIn(ctx context.Context, manifests []iceberg.ManifestFile) ([]File, error) {
	files := make([][]File, len(manifests))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(Concurrency)
	for i, m := range manifests {
		if files[i] = t.manifests[m.FilePath()]; files[i] != nil {
			continue
		}
		all.Go(func() error {
			files[i] = []File{} // not nil, so that it counts as cached
			for e, err := range entriesOf(fileIO{ctx, t.Storage}, m, true) {
				if err != nil {
					return err
				}
				files[i] = append(files[i], File{e.DataFile(), e, m.FilePath()})
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	for i, m := range manifests {
		t.manifests[m.FilePath()] = files[i]
	}
	return slices.Concat(files...), nil
}

// Retry loads the table and calls attempt until that returns anything but ErrConflict. It gives up after a
// few attempts, and leaves backoff to the caller.
func (t *Table) Retry(ctx context.Context, attempt func() error) (err error) {
	for range 8 {
		if err = t.Load(ctx); err == nil {
			err = attempt()
		}
		if !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return base.WithKind(base.Retry, err)
}
