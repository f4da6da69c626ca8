package startup

import (
	"context"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// listings caches the latest listings of a mirror's database. A start or a periodic check first asks
// the database for its connectors.CatalogVersion, and repeats a listing only if that has changed.
//
// The callers share the listed values, and must not modify them.
type listings struct {
	version     connectors.CatalogVersion // the latest; zero if the database has none
	tables      keptListing[[]connectors.ListedTable]
	definitions keptListing[connectors.Definitions]
	settings    keptListing[connectors.Settings]
	described   *sync.Map // the newTables since the version was read, by connectors.TableName
}

// keptListing is the latest result of one kind of listing.
type keptListing[T any] struct {
	value   T
	digest  string // of value; empty if there is none, or if it is partial
	version string // for which value is proven; may be empty
}

// get returns the listing for a version of the catalog, which must have been read after the previous listing. The
// function list returns a new listing and its digest.
//
// A listing is not atomic with the version before it. It may contain a table that was created later, and once that
// table is dropped, the catalog has the same version again. So a listing is proven only if it equals the previous
// one: an object that existed both before and after the version was read is part of that version.
func (k *keptListing[T]) get(version string, list func() (T, string, error)) (T, error) {
	if version != "" && version == k.version {
		return k.value, nil
	}
	value, digest, err := list()
	if err != nil {
		return value, err
	}
	if digest == "" || digest != k.digest {
		version = ""
	}
	*k = keptListing[T]{value: value, digest: digest, version: version}
	return value, nil
}

// mirrorLister lists the database of a mirror for one start or check. It works on a copy of the listings of the
// process, so that no lock is held while a database is silent.
type mirrorLister struct {
	listings
	env *Env
	m   *mirror.Mirror

	isPartial bool // as in the last result of listDefinitions
}

// newMirrorLister reads the version of the catalog, if the database has one.
func newMirrorLister(ctx context.Context, env *Env, m *mirror.Mirror) (l *mirrorLister, err error) {
	if err := env.outageOf(m.Name); err != nil {
		return nil, err
	}
	l = &mirrorLister{env: env, m: m}
	if kept, ok := env.listings.Load(m.Name); ok {
		l.listings = kept.(listings)
	}
	l.described = &sync.Map{}
	l.keep()
	if db, ok := m.From.(connectors.Versioned); ok {
		if l.version, err = db.CatalogVersion(ctx, l.version); err != nil {
			return nil, err
		}
	}
	return l, nil
}

func (l *mirrorLister) keep() { l.env.listings.Store(l.m.Name, l.listings) }

// listTables is like connectors.Database.Tables, but omits the estimates, which no version covers.
func (l *mirrorLister) listTables(ctx context.Context, req connectors.TablesRequest) ([]connectors.ListedTable, error) {
	defer l.keep()
	version := l.version.Tables
	if version != "" { // A first start makes further checks, and the instance is part of a publication's name.
		version = plan.Hash(version, req.First, req.Instance)
	}
	return l.tables.get(version, func() ([]connectors.ListedTable, string, error) {
		tables, err := l.m.From.Tables(ctx, req)
		var parts []any
		for i := range tables {
			tables[i].Rows, tables[i].Bytes = 0, 0
			t := tables[i]
			if t.Schema != nil { // JSON would omit its fields.
				parts = append(parts, schemacodec.Encode(t.Schema))
			}
			parts = append(parts, t)
		}
		return tables, plan.Hash(parts...), err
	})
}

func (l *mirrorLister) listDefinitions(ctx context.Context, db connectors.Definer, req connectors.TablesRequest,
	earlier []connectors.Definition) (connectors.Definitions, error) {
	defer l.keep()
	return l.definitions.get(l.version.Definitions, func() (connectors.Definitions, string, error) {
		listed, err := db.Definitions(ctx, req, earlier)
		if listed.IsPartial {
			return listed, "", err
		}
		return listed, plan.Hash(listed), err
	})
}

func (l *mirrorLister) readSettings(ctx context.Context, db connectors.Configurable) (connectors.Settings, error) {
	defer l.keep()
	return l.settings.get(l.version.Definitions, func() (connectors.Settings, string, error) {
		settings, _, err := db.Settings(ctx)
		return settings, plan.Hash(settings), err
	})
}

// outageOf returns the error with which the database of a mirror has failed to answer at the end of the previous
// term, or nil. The start does not ask such a database, because each call may wait for silence.Limit while
// the job stands still.
func (e *Env) outageOf(mirror string) error {
	found, _ := e.outages.Load(mirror)
	err, _ := found.(error)
	return err
}

// newTable is the description of a mirrored table that the job has not read before.
type newTable struct {
	schema   *arrow.Schema
	splits   []connectors.Split
	warnings []string
}

// describeSource calls Describe of a source. A start needs a new table of a mirror for each revision that it
// compiles, and again for its splits, but asks the database only once after it has listed the mirror.
func (e *Env) describeSource(ctx context.Context, n *plan.Node, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	source := n.Impl.(connectors.Source)
	if n.Mirror != nil {
		if err := e.outageOf(n.Mirror.Name); err != nil {
			return nil, nil, err
		}
	}
	if n.Mirror == nil || n.Mirror.Role != plan.MirrorQuery || req.Known != nil || e.DryRun {
		return source.Describe(ctx, req)
	}
	kept, isListed := e.listings.Load(n.Mirror.Name)
	if !isListed {
		return source.Describe(ctx, req)
	}
	described, warn := kept.(listings).described, req.Warn
	name := connectors.TableName{Schema: n.Mirror.Schema, Table: n.Mirror.Table}
	found, _ := described.Load(name)
	t, ok := found.(newTable)
	if !ok {
		req.ColumnsOnly = false
		req.Warn = func(text string) { t.warnings = append(t.warnings, text) }
		var err error
		if t.schema, t.splits, err = source.Describe(ctx, req); err != nil {
			return t.schema, t.splits, err
		}
		described.Store(name, t)
	}
	for _, text := range t.warnings {
		if warn != nil {
			warn(text)
		}
	}
	return t.schema, slices.Clone(t.splits), nil
}
