package lake

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Version is a metadata file of a table.
type Version struct {
	Location string
	Metadata table.Metadata
}

// Metastore is a catalog that stores only the location of each table's current metadata file. Its clients
// write those files.
type Metastore interface {
	// Find returns the location of the current metadata file, or ErrNoTable.
	Find(ctx context.Context, name table.Identifier) (string, error)
	// EnsureNamespace creates a namespace unless it exists, and returns the folder for its tables, or "".
	EnsureNamespace(ctx context.Context, namespace table.Identifier) (string, error)
	// Register adds a table. It does nothing if the name is taken.
	Register(ctx context.Context, name table.Identifier, first Version) error
	// Swap is a compare-and-swap of a table's version. The error is ErrConflict unless from is current.
	Swap(ctx context.Context, name table.Identifier, from, to Version) error
}

// InMetastore returns the catalog of a metastore.
func InMetastore(m Metastore) *Catalog {
	return &Catalog{open: func(name table.Identifier, location string, s *Storage) pointer {
		return &registered{store: m, name: name, location: location, storage: s}
	}}
}

// registered is a table in a Metastore.
type registered struct {
	store    Metastore
	name     table.Identifier
	location string // of a new table; empty: below that of its namespace
	storage  *Storage

	current Version // of the last load or commit
}

func (r *registered) load(ctx context.Context) (table.Metadata, error) {
	location, err := r.store.Find(ctx, r.name)
	if err != nil {
		return nil, err
	}
	r.storage.setHome(folderOfVersion(location))
	if location != r.current.Location {
		metadata, err := readMetadata(ctx, r.storage, location)
		if err != nil {
			return nil, err
		}
		r.current = Version{location, metadata}
	}
	return r.current.Metadata, nil
}

func (r *registered) create(ctx context.Context, schema *iceberg.Schema, spec *iceberg.PartitionSpec,
	properties iceberg.Properties) error {
	// The permission to create a table may come without the one to look at its namespace.
	parent, unknown := r.store.EnsureNamespace(ctx, catalog.NamespaceFromIdent(r.name))
	location := r.location
	if location == "" {
		if unknown != nil {
			return unknown
		}
		if parent == "" {
			return base.WithKind(base.Invalid, errors.New("its namespace has no location"))
		}
		location = strings.TrimRight(parent, "/") + "/" + catalog.TableNameFromIdent(r.name)
	}
	metadata, err := table.NewMetadata(schema, spec, table.UnsortedSortOrder, location, properties)
	if err != nil {
		return err
	}
	r.storage.setHome(location)
	first, err := r.write(ctx, 0, metadata)
	if err != nil {
		return err
	}
	if err := r.store.Register(ctx, r.name, first); err != nil {
		return errors.Join(unknown, err)
	}
	return nil
}

// commit ignores the requirements, because any other commit since the last load is a conflict.
func (r *registered) commit(ctx context.Context, base table.Metadata, _ []table.Requirement,
	updates []table.Update) (table.Metadata, error) {
	metadata, err := table.UpdateTableMetadata(base, updates, r.current.Location)
	if err != nil {
		return nil, err
	}
	prefix, _, _ := strings.Cut(path.Base(r.current.Location), "-")
	number, _ := strconv.Atoi(prefix) // a table from another kind of catalog starts over
	next, err := r.write(ctx, number+1, metadata)
	if err != nil {
		return nil, err
	}
	if err := r.store.Swap(ctx, r.name, r.current, next); err != nil {
		return nil, err
	}
	r.current = next
	if isEnabled(metadata.Properties(), table.MetadataDeleteAfterCommitEnabledKey, false) {
		kept := slices.Collect(metadata.PreviousFiles())
		for old := range base.PreviousFiles() {
			if !slices.Contains(kept, old) {
				_ = r.storage.remove(ctx, old.MetadataFile) // a failure only leaves garbage
			}
		}
	}
	return metadata, nil
}

// write stores a metadata file under a new name. Other engines parse the number before its first hyphen.
func (r *registered) write(ctx context.Context, number int, metadata table.Metadata) (Version, error) {
	body, err := json.Marshal(metadata)
	if err != nil {
		return Version{}, err
	}
	id := clock.Real().Random(16) // pyiceberg expects it to look like a UUID
	location := fmt.Sprintf("%s/%05d-%s-%s-%s-%s-%s.metadata.json",
		subfolder(metadata, table.WriteMetadataPathKey, "metadata"), number, id[:8], id[8:12], id[12:16], id[16:20], id[20:])
	return Version{location, metadata}, r.storage.Put(ctx, location, objstore.Pieces{body})
}
