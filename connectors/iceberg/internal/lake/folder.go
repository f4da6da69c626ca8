package lake

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/apache/iceberg-go"
	iceio "github.com/apache/iceberg-go/io"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// keptVersions is the least number of metadata files that this package keeps.
const keptVersions = 100

// folder is a catalog in the table's own folder, with the layout of Iceberg's Hadoop catalog. A commit
// creates the next version with a conditional write, where that catalog would check and then rename.
type folder struct {
	location string
	storage  *Storage

	versions map[int]objstore.Object // of the last listing
	version  int                     // the latest of them
	metadata table.Metadata
}

var versionName = regexp.MustCompile(`^v(\d+)(\.gz)?\.metadata\.json$`)

func (f *folder) load(ctx context.Context) (table.Metadata, error) {
	versions, latest := map[int]objstore.Object{}, 0
	for o, err := range f.storage.list(ctx, f.location+"/metadata/v") {
		if err != nil {
			return nil, err
		}
		if m := versionName.FindStringSubmatch(path.Base(o.Key)); m != nil {
			n, _ := strconv.Atoi(m[1]) // it has only digits
			versions[n], latest = o, max(latest, n)
		}
	}
	if latest == 0 {
		return nil, f.explainAbsence(ctx)
	}
	if now, was := versions[latest], f.versions[f.version]; now.Tag == "" || now.Key != was.Key || now.Tag != was.Tag {
		metadata, err := readMetadata(ctx, f.storage, now.Key)
		if err != nil {
			return nil, err
		}
		f.metadata = metadata
	}
	f.versions, f.version = versions, latest
	return f.metadata, nil
}

// explainAbsence returns ErrNoTable, unless the folder has the table of another catalog. The names of its
// versions begin with a number.
func (f *folder) explainAbsence(ctx context.Context) error {
	for o, err := range f.storage.list(ctx, f.location+"/metadata/0") {
		if err != nil {
			return err
		}
		if strings.HasSuffix(o.Key, ".metadata.json") {
			return base.WithKind(base.Invalid, errors.New("the table in this folder belongs to a catalog: "+
				"set catalog and table, or read one version by the URL of its metadata file"))
		}
	}
	return ErrNoTable
}

func readMetadata(ctx context.Context, s *Storage, location string) (table.Metadata, error) {
	files := func(ctx context.Context) (iceio.IO, error) { return versionIO{fileIO{ctx, s}}, nil }
	t, err := table.NewFromLocation(ctx, nil, location, files, nil)
	if err != nil {
		return nil, err
	}
	return t.Metadata(), nil
}

func (f *folder) create(ctx context.Context, schema *iceberg.Schema, spec *iceberg.PartitionSpec,
	properties iceberg.Properties) error {
	metadata, err := table.NewMetadata(schema, spec, table.UnsortedSortOrder, f.location, properties)
	if err != nil {
		return err
	}
	if _, err := f.write(ctx, 1, metadata); !errors.Is(err, ErrConflict) {
		return err
	}
	return nil
}

// commit ignores the requirements, because any other commit since the last load is a conflict.
func (f *folder) commit(ctx context.Context, base table.Metadata, _ []table.Requirement, updates []table.Update) (
	table.Metadata, error) {
	next, err := table.UpdateTableMetadata(base, updates, f.versions[f.version].Key)
	if err != nil {
		return nil, err
	}
	return f.write(ctx, f.version+1, next)
}

func (f *folder) write(ctx context.Context, version int, metadata table.Metadata) (table.Metadata, error) {
	body, err := json.Marshal(metadata)
	if err != nil {
		return nil, err
	}
	location := fmt.Sprintf("%s/metadata/v%d.metadata.json", f.location, version)
	b, key, err := f.storage.locate(ctx, location, true)
	if err == nil {
		_, err = b.PutIf(ctx, key, body, objstore.Absent)
	}
	if lostRace(err) {
		return nil, fmt.Errorf("%w: version %d exists", ErrConflict, version)
	}
	if err == nil {
		metadata, err = f.load(ctx)
	}
	if err != nil {
		return nil, err
	}
	// A process that was frozen may have created a version again that has been deleted since.
	properties := metadata.Properties()
	deletes := isEnabled(properties, table.MetadataDeleteAfterCommitEnabledKey, false)
	kept := 1 + max(1, properties.GetInt(table.MetadataPreviousVersionsMaxKey, table.MetadataPreviousVersionsMaxDefault))
	if f.version-version >= min(kept, keptVersions) {
		return nil, fmt.Errorf("%w: version %d is obsolete", ErrConflict, version)
	}
	for n, o := range f.versions {
		if deletes && f.version-n >= max(kept, keptVersions) {
			_ = f.storage.remove(ctx, o.Key) // the next commit tries again
		}
	}
	return metadata, f.raiseHint(ctx)
}

func lostRace(err error) bool {
	return errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrConflict)
}

// raiseHint makes the version hint name at least the loaded version.
func (f *folder) raiseHint(ctx context.Context) error {
	b, key, err := f.storage.locate(ctx, f.location+"/metadata/version-hint.text", true)
	if err != nil {
		return err
	}
	for range 10 {
		var body []byte
		var stored objstore.Version
		if body, stored, err = b.Get(ctx, key); err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		if hint, _ := strconv.Atoi(strings.TrimSpace(string(body))); hint >= f.version {
			return nil
		}
		if _, err = b.PutIf(ctx, key, []byte(strconv.Itoa(f.version)), stored); !lostRace(err) {
			break
		}
	}
	return err
}

// pinned is one version of a table, which can only be read.
type pinned struct {
	location string
	storage  *Storage
}

var errPinned = base.WithKind(base.Invalid, errors.New("a metadata file can only be read: name the table's folder"))

func (p pinned) load(ctx context.Context) (table.Metadata, error) {
	return readMetadata(ctx, p.storage, p.location)
}

func (pinned) create(context.Context, *iceberg.Schema, *iceberg.PartitionSpec, iceberg.Properties) error {
	return errPinned
}

func (pinned) commit(context.Context, table.Metadata, []table.Requirement, []table.Update) (table.Metadata, error) {
	return nil, errPinned
}
