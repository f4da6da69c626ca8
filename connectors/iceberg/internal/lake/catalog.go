package lake

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/catalog/rest"
	"github.com/apache/iceberg-go/table"
)

var (
	// ErrNoTable means that the table does not exist.
	ErrNoTable = catalog.ErrNoSuchTable
	// ErrConflict means that the table has changed since it was loaded. The commit may still have taken
	// effect, if a client has repeated its request.
	ErrConflict = table.ErrCommitFailed
)

// pointer is the part of a catalog that knows the current version of one table.
type pointer interface {
	load(context.Context) (table.Metadata, error)
	// create does nothing if the table exists.
	create(context.Context, *iceberg.Schema, *iceberg.PartitionSpec, iceberg.Properties) error
	// commit applies updates to base, which is the result of the last load or commit.
	commit(ctx context.Context, base table.Metadata, needs []table.Requirement, updates []table.Update) (
		table.Metadata, error)
}

// Catalog is a connection to a catalog. The table that is opened with it closes it.
type Catalog struct {
	open   func(name table.Identifier, location string, s *Storage) pointer
	client io.Closer // may be nil
}

// InService returns the catalog of a server that applies the updates of a commit itself.
func InService(client *rest.Catalog) *Catalog {
	return &Catalog{client: client, open: func(name table.Identifier, location string, s *Storage) pointer {
		return &service{client, name, location, s}
	}}
}

// service is a table in a REST catalog.
type service struct {
	catalog  *rest.Catalog
	name     table.Identifier
	location string // of a new table; empty: the catalog chooses
	storage  *Storage
}

func (s *service) load(ctx context.Context) (table.Metadata, error) {
	ctx = s.storage.forCatalog(ctx)
	t, err := s.catalog.LoadTable(ctx, s.name)
	if errors.Is(err, catalog.ErrNoSuchNamespace) {
		err = fmt.Errorf("%w: %w", ErrNoTable, err)
	}
	if err != nil {
		return nil, err
	}
	// This passes vended credentials to the storage. If the scheme is unknown, the storage reports it.
	_, _ = t.FS(ctx)
	return t.Metadata(), nil
}

func (s *service) create(ctx context.Context, schema *iceberg.Schema, spec *iceberg.PartitionSpec,
	properties iceberg.Properties) error {
	ctx = s.storage.forCatalog(ctx)
	namespace := catalog.NamespaceFromIdent(s.name)
	// The permission to create a table may come without the one to look at its namespace.
	exists, unknown := s.catalog.CheckNamespaceExists(ctx, namespace)
	if unknown == nil && !exists {
		err := s.catalog.CreateNamespace(ctx, namespace, iceberg.Properties{}) // nil would be sent as null
		if err != nil && !errors.Is(err, catalog.ErrNamespaceAlreadyExists) {
			return err
		}
	}
	options := []catalog.CreateTableOpt{catalog.WithPartitionSpec(spec), catalog.WithProperties(properties)}
	if s.location != "" {
		options = append(options, catalog.WithLocation(s.location))
	}
	_, err := s.catalog.CreateTable(ctx, s.name, schema, options...)
	if err == nil || errors.Is(err, catalog.ErrTableAlreadyExists) {
		return nil
	}
	return errors.Join(unknown, err)
}

func (s *service) commit(ctx context.Context, _ table.Metadata, needs []table.Requirement,
	updates []table.Update) (table.Metadata, error) {
	ctx = s.storage.forCatalog(ctx)
	next, _, err := s.catalog.CommitTable(ctx, s.name, needs, updates)
	return next, err
}
