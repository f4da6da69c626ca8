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
	"sync"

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

// knownVersion is a metadata file whose content need not be read while a listing shows the same tag
// for it.
type knownVersion struct {
	key, tag string
	metadata table.Metadata
}

func (k knownVersion) is(listed objstore.Object) bool {
	return listed.Tag != "" && listed.Key == k.key && strings.Trim(listed.Tag, `"`) == strings.Trim(k.tag, `"`)
}

func (f *folder) load(ctx context.Context) (table.Metadata, error) {
	was := f.versions[f.version]
	return f.loadUnless(ctx, knownVersion{was.Key, was.Tag, f.metadata})
}

// loadUnless finds the latest version, and reads it unless it is the known one.
func (f *folder) loadUnless(ctx context.Context, known knownVersion) (table.Metadata, error) {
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
	metadata := known.metadata
	if now := versions[latest]; !known.is(now) {
		var err error
		if metadata, err = readMetadata(ctx, f.storage, now.Key); err != nil {
			return nil, err
		}
	}
	f.versions, f.version, f.metadata = versions, latest, metadata
	return metadata, nil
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

// write creates a version, and returns the latest one. It takes two round trips.
//
// If the effect of the write is unknown, so is that of the commit, and it may yet take effect. The
// caller must load the table again. Its next commit then finds this one, or races it for the same
// version.
func (f *folder) write(ctx context.Context, version int, metadata table.Metadata) (table.Metadata, error) {
	body, err := json.Marshal(metadata)
	if err != nil {
		return nil, err
	}
	if metadata, err = table.ParseMetadataBytes(body); err != nil { // as a load would return it
		return nil, err
	}
	location := fmt.Sprintf("%s/metadata/v%d.metadata.json", f.location, version)
	b, key, err := f.storage.locate(ctx, location, true)
	if err != nil {
		return nil, err
	}
	var seen hint
	var hintErr error
	var hinting sync.WaitGroup
	hinting.Go(func() { seen, hintErr = f.readHint(ctx) })
	written, err := b.PutIf(ctx, key, body, objstore.Absent)
	hinting.Wait()
	if lostRace(err) {
		return nil, fmt.Errorf("%w: version %d exists", ErrConflict, version)
	}
	if err != nil {
		return nil, err
	}
	// If the version turns out to be obsolete, later commits have raised the hint above it.
	if hintErr == nil {
		hinting.Go(func() { hintErr = f.raiseHintFrom(ctx, seen, version) })
	}
	// A store whose versions differ from the tags of its listings costs one more read.
	metadata, err = f.loadUnless(ctx, knownVersion{location, string(written), metadata})
	hinting.Wait()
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
	return metadata, hintErr
}

func lostRace(err error) bool {
	return errors.Is(err, objstore.ErrPrecondition) || errors.Is(err, objstore.ErrConflict)
}

// hint is the content of version-hint.text, by which some readers find the latest version.
type hint struct {
	version int // 0 if it is missing
	stored  objstore.Version
}

func (f *folder) locateHint(ctx context.Context) (objstore.Bucket, string, error) {
	return f.storage.locate(ctx, f.location+"/metadata/version-hint.text", true)
}

func (f *folder) readHint(ctx context.Context) (hint, error) {
	b, key, err := f.locateHint(ctx)
	if err != nil {
		return hint{}, err
	}
	body, stored, err := b.Get(ctx, key)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return hint{}, err
	}
	version, _ := strconv.Atoi(strings.TrimSpace(string(body))) // a damaged hint is replaced
	return hint{version, stored}, nil
}

// raiseHint makes the version hint name at least the loaded version.
func (f *folder) raiseHint(ctx context.Context) error {
	seen, err := f.readHint(ctx)
	if err != nil {
		return err
	}
	return f.raiseHintFrom(ctx, seen, f.version)
}

// raiseHintFrom makes the version hint name at least a version. Its writes are conditional, so not
// even a late one can lower the hint.
func (f *folder) raiseHintFrom(ctx context.Context, seen hint, version int) error {
	b, key, err := f.locateHint(ctx)
	for attempt := 1; err == nil && seen.version < version; attempt++ {
		_, err = b.PutIf(ctx, key, []byte(strconv.Itoa(version)), seen.stored)
		if !lostRace(err) || attempt == hintAttempts {
			break
		}
		seen, err = f.readHint(ctx)
	}
	return err
}

const hintAttempts = 10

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
