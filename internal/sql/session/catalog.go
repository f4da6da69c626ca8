package session

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
	"github.com/sabot-stream/sabot/internal/sql/published"
)

// lookup returns the relation with a name. The caller holds the lock.
func (s *Session) lookup(name []parser.Ident) (*relation, error) {
	id, relations := name[len(name)-1], s.visibleRelations()
	if len(name) > 2 || (len(name) == 2 && name[0].Normalized() != "public") {
		return nil, problem(sqlstate.UndefinedTable, "there is no schema %q", name[len(name)-2].Name)
	}
	if found := binder.Find(relations, func(r *relation) string { return r.name }, id.Identifier); len(found) == 1 {
		return relations[found[0]], nil
	}
	var names []string
	for _, r := range relations {
		names = append(names, r.name)
	}
	return nil, problem(sqlstate.UndefinedTable, "there is no table or view %q%s", id.Name,
		base.DidYouMean(id.Name, names))
}

// relation is like Session.lookup for a relation whose definition the statement may bind.
func (x *execution) relation(name []parser.Ident) (*relation, error) {
	r, err := x.lookup(name)
	if err != nil {
		return nil, err
	}
	maps.Copy(x.files, r.files)
	if r.hasSecret {
		x.secretTable = r.name
	}
	return r, x.checkUnchanged(r)
}

// snapshot is the binder.Catalog of one statement. Its tables have the rows of the moment at which
// they were bound, so the statement must hold the lock until it has bound them all.
type snapshot struct {
	*execution
	ctx context.Context

	uses        []*relation
	inlinesView bool     // one of them is a plain view
	calls       []string // as in relation
	// scans maps the sources of the job to the relations that they read.
	scans map[string]*relation
	// numbered is the reference whose rows get the column rowID; it may be nil.
	numbered *parser.TableRef

	pgCatalog     *pgcatalog.Catalog // nil until it is needed
	firstJob      *published.Catalog // of the first relation that belongs to a job; may be nil
	hasSought     bool               // definingJob has looked for a job to take its place
	asJob         bool               // tables with connectors are sources that do not end
	followsTables bool               // the query gets the changes of the session's tables
}

func (x *execution) snapshot(ctx context.Context) *snapshot {
	return &snapshot{execution: x, ctx: ctx, scans: map[string]*relation{}}
}

// binder returns a binder for a query that runs once.
func (s *snapshot) binder() *binder.Binder {
	return s.binderFor(binder.Env{Now: s.now, Parameters: s.Parameters, Zone: s.timeZone(), Inferred: s.inferred,
		LiteralZone: s.Statement.Zone})
}

// binderFor returns a binder over the snapshot. Its work counts against the limits of the
// statement.
func (s *snapshot) binderFor(env binder.Env) *binder.Binder {
	env.Catalog = s
	env.Style = s.Settings.Style()
	b := binder.New(env, s.Source)
	b.Check = s.check
	return b
}

func (s *snapshot) check(bytes int64) { s.checkLimits(s.ctx, bytes) }

// Relation implements binder.Catalog.
func (s *snapshot) Relation(name []parser.Ident) (binder.Entry, error) {
	entry, err := s.knownRelation(name)
	if missing, ok := errors.AsType[*parser.Error](err); ok && missing.State == sqlstate.UndefinedTable {
		return s.tableOfOnlyMirror(name, err)
	}
	return entry, err
}

// knownRelation is like Relation, but lists the database of a mirror only for a name that begins with the mirror's.
func (s *snapshot) knownRelation(name []parser.Ident) (binder.Entry, error) {
	if _, isBound := s.bound[&name[0]]; !isBound {
		if entry, found, err := s.systemTable(name); found {
			return entry, err
		}
		if entry, err := s.mirroredTable(name); entry.Table != nil || err != nil {
			return entry, err
		}
	}
	if found, err := s.findToRead(s.ctx, name); found.named != nil || err != nil {
		s.check(0)
		if err != nil {
			return binder.Entry{}, err
		}
		return s.entryOf(found)
	}
	r, err := s.relation(name)
	if err != nil {
		return binder.Entry{}, err
	}
	s.foundIn(name, "public", r.name)
	s.uses = append(s.uses, r)
	if r.view != nil {
		s.inlinesView = true
		return binder.Entry{View: r.view}, nil
	}
	if err := s.checkFollowable(fmt.Sprintf("the %s %q", r.kind(), r.name)); err != nil {
		return binder.Entry{}, err
	}
	if r.external != nil {
		t, err := s.externalTable(r.external)
		return binder.Entry{Table: t}, err
	}
	rows, key := algebra.Records{Schema: r.schema}, []string(nil)
	switch {
	case r.materialized != nil:
		if rows.Batches, err = s.current(s.ctx, r); err != nil {
			s.check(0)
			if !s.grants.Covers("public") {
				err = problem(sqlstate.SystemError, "%s", s.withhold(fmt.Sprintf("the view %q has failed", r.name), err))
			}
			return binder.Entry{}, err
		}
	case s.numbered != nil && &s.numbered.Name[0] == &name[0]:
		rows = r.table.numbered()
	default:
		rows.Batches, key = slices.Clone(r.table.chunks), r.table.key
	}
	t := algebra.Constant(rows)
	t.Name, t.Key, t.Rows = r.name, key, max(1, t.Rows)
	t.OID = s.oidOf("public", r.name)
	t.Source = func(name string) []plan.Spec {
		s.scans[name] = r
		return []plan.Spec{algebra.SourceSpec(name, rows, plan.SourceSpec{Retracts: s.followsTables})}
	}
	return binder.Entry{Table: t}, nil
}

// oidOf returns the OID that results report for a relation. It is 0 after a plain view, since the binder
// inlines that, and its columns would seem to belong to its inputs.
func (s *snapshot) oidOf(schema, name string) uint32 {
	if s.inlinesView {
		return 0
	}
	return pgcatalog.RelationOID(schema, name)
}

// File implements binder.Catalog.
func (s *snapshot) File(ref *parser.FileRef) (*algebra.Table, error) {
	grant, granted := s.files[ref]
	if !granted {
		return nil, errNamesFile()
	}
	if err := s.checkFollowable("a file"); err != nil {
		return nil, err
	}
	input := fmt.Sprintf("the file '%s'", grant.written)
	t, err := fetch(s.execution, grant, func() (*algebra.Table, error) { return s.describeFile(grant) })
	if err != nil {
		s.check(0)
		return nil, s.inputFailed(input, err)
	}
	own := *t
	own.Source = func(name string) []plan.Spec {
		s.inputs[name] = input
		return t.Source(name)
	}
	return &own, nil
}

func (s *snapshot) describeFile(grant fileGrant) (*algebra.Table, error) {
	url, expanded := grant.written, grant.url
	source, err := s.db.fileSource(expanded)
	if err != nil {
		return nil, err
	}
	s.watchSource(s.ctx, source)
	req := connectors.DescribeRequest{Env: s.env()}
	req.Schemaless, req.JSONMembers = s.schemaless()
	name, _, _ := strings.Cut(path.Base(url), ".") // plans and errors show it, so it has no variable's value
	schema, splits, err := source.Describe(s.ctx, req)
	if errors.Is(err, file.ErrIcebergTable) || (strings.HasSuffix(expanded, ".metadata.json") && isIceberg(schema)) {
		s.watch(always)
		return s.db.describeIceberg(s.ctx, req.Env, strings.ToLower(name), expanded)
	} else if err != nil {
		return nil, fmt.Errorf("read %s: %w", url, err)
	}
	t := &algebra.Table{Name: strings.ToLower(name), Schema: batch.NormalizeSchema(schema), Rows: 1}
	files := describedFiles{source, description{schema: schema, splits: splits}}
	t.Rows = max(1, files.rows(s.ctx, req.Env))
	t.Source = algebra.ReadFrom(files)
	return t, nil
}

// newName returns the name of a relation to create. With ifNotExists, it returns "" if the name is
// taken.
func (x *execution) newName(name []parser.Ident, ifNotExists bool) (string, error) {
	id := name[len(name)-1]
	if len(name) > 2 || (len(name) == 2 && name[0].Normalized() != "public") {
		return "", x.errorAt(&name[0], sqlstate.InsufficientPrivilege,
			"tables and views can only be created in the schema public")
	}
	relations := x.relationsInScope()
	switch taken := slices.ContainsFunc(relations, func(r *relation) bool { return r.name == id.Normalized() }); {
	case taken && ifNotExists:
		return "", nil
	case taken:
		return "", x.errorAt(&id, sqlstate.DuplicateTable, "there is already a table or view %q", id.Normalized())
	}
	// An unquoted name finds a table in any case, so "orders" would hide a declared "Orders".
	for _, r := range relations {
		if !strings.EqualFold(r.name, id.Name) {
			continue
		}
		if err := x.checkOwner(r); err != nil {
			return "", x.at(&id, err)
		}
	}
	return id.Normalized(), nil
}

// add adds a relation to the DB.
func (x *execution) add(r *relation) {
	r.scope, r.files = x.scope, x.files
	r.types, r.changed = parser.UserTypesIn(x.Tree), x.db.version+1
	x.db.relations = append(x.db.relations, r)
}

// checkOwner returns an error unless the session may change, drop or replace a relation.
func (x *execution) checkOwner(r *relation) error {
	if r.scope != x.scope && !x.access.isOwner() {
		return problem(sqlstate.InsufficientPrivilege, "permission denied: the server has declared the %s %q, so a "+
			"client can only read it. Copy its rows with CREATE TEMPORARY TABLE AS, under another name",
			r.kind(), r.name)
	}
	return nil
}

// schemaOf returns the columns of a table or view that is defined by a query.
func schemaOf(b *binder.Binder, r binder.Relation) (*arrow.Schema, error) {
	var fields []arrow.Field
	for _, o := range r.Outputs {
		if slices.ContainsFunc(fields, func(f arrow.Field) bool { return f.Name == o.Name }) {
			return nil, problem(sqlstate.DuplicateColumn, "there are two columns %q: rename one with AS", o.Name)
		}
		fields = append(fields, b.Field(o))
	}
	if fields == nil {
		return nil, problem(sqlstate.Unsupported, "a table or view needs at least one column")
	}
	return arrow.NewSchema(fields, nil), nil
}

func (x *execution) drop(d *parser.Drop) (string, error) {
	tag := "DROP " + strings.ToUpper(d.Kind)
	var dropped []*relation
	for _, name := range d.Names {
		r, err := x.lookup(name)
		switch {
		case err != nil && d.IfExists:
		case err != nil:
			return "", x.at(&name[0], err)
		case r.kind() != d.Kind:
			return "", x.errorAt(&name[0], sqlstate.WrongObjectType, "%q is a %s: use DROP %s", r.name, r.kind(),
				strings.ToUpper(r.kind()))
		default:
			dropped = append(dropped, r)
		}
	}
	return tag, x.remove(dropped, d.Cascade)
}

// remove drops relations. With cascade, it also drops the views that read them.
func (x *execution) remove(dropped []*relation, cascade bool) error {
	isDropped := func(r *relation) bool { return slices.Contains(dropped, r) }
	for _, r := range x.db.relations {
		i := slices.IndexFunc(r.uses, isDropped)
		if i < 0 && !isDropped(r) {
			continue
		} else if err := x.checkOwner(r); err != nil {
			return err
		} else if isDropped(r) {
			continue
		}
		if !cascade {
			return problem(sqlstate.DependentObjects, "the %s %q reads %q: drop it first, or use DROP with CASCADE",
				r.kind(), r.name, r.uses[i].name)
		}
		dropped = append(dropped, r)
	}
	x.db.relations = slices.DeleteFunc(x.db.relations, isDropped)
	for _, r := range dropped {
		if err := r.close(); err != nil {
			return err
		}
	}
	return nil
}

// bytesPerTableRow converts the size of a table's splits to an estimate of its rows.
const bytesPerTableRow = 32

// externalTable returns the rows that a connector has now, or for EXPLAIN the source of a job.
func (s *snapshot) externalTable(t *declared.Table) (*algebra.Table, error) {
	input := fmt.Sprintf("the table %q", t.Name)
	if t.NeedsInference() {
		_, inferred, err := s.describeExternal(input, t, t.Tree)
		if err != nil {
			return nil, err
		}
		return s.bindExternal(input, t.WithInferred(inferred.schema), t)
	}
	return s.bindExternal(input, t, t)
}

// describeExternal returns the source of a table, and what it has now. input names the table in
// errors, and key identifies the description within the statement.
func (s *snapshot) describeExternal(input string, t *declared.Table, key any) (*declared.Source, description, error) {
	source, err := t.Source()
	if err != nil {
		return nil, description{}, s.inputFailed(input, err)
	}
	if !s.asJob {
		if err := source.Once(); err != nil {
			return nil, description{}, err
		}
	}
	described, err := fetch(s.execution, key, func() (d description, err error) {
		s.watchSource(s.ctx, source.Input)
		d.schema, d.splits, err = source.Input.Describe(dryrun.With(s.ctx, nil),
			connectors.DescribeRequest{Env: s.env()})
		if err == nil && !s.asJob {
			d.key = source.EnforcedKey(s.ctx, s.env())
		}
		return d, err
	})
	s.check(0)
	if err != nil {
		return nil, description{}, s.inputFailed(input, problem(sqlstate.SystemError, "read %s: %v", input, err))
	}
	described.schema = connectors.KeepAnnotations(batch.NormalizeSchema(described.schema), described.schema)
	return source, described, nil
}

// bindExternal is externalTable for a table that needs no inference. The arguments are as for
// describeExternal.
func (s *snapshot) bindExternal(input string, t *declared.Table, key any) (*algebra.Table, error) {
	source, described, err := s.describeExternal(input, t, key)
	if err != nil {
		return nil, err
	}
	s.execution.databases.addLock(tableLock{table: key, lock: source.Lock, name: input})
	schema, splits := described.schema, described.splits
	rows, err := source.Bind(schema, binder.Env{Catalog: s, Now: s.now, Zone: s.timeZone()})
	if err != nil {
		return nil, s.inputFailed(input, err)
	}
	if !s.asJob {
		rows.Rows, rows.EventTime, rows.Options = 1, "", plan.SourceSpec{TimeZone: rows.Options.TimeZone}
		// Nothing checks a declared key here. It is safe nevertheless: GROUP BY also groups by the
		// columns that depend on it, and the optimizer takes it only as a hint.
		if described.key != nil {
			rows.SetKey(described.key)
		}
		for _, split := range splits {
			rows.Rows += float64(split.Bytes / bytesPerTableRow)
		}
	}
	readFrom := func(connector connectors.Source) func(string) []plan.Spec {
		return func(name string) []plan.Spec {
			s.inputs[name] = input
			return append([]plan.Spec{algebra.SourceSpec(name, connector, rows.Options)}, rows.Conversions(name)...)
		}
	}
	if described.key != nil { // It is a table of a database.
		return published.Keyed(rows.Table, source.Input, readFrom), nil
	}
	rows.Source = readFrom(source.Input)
	return &rows.Table, nil
}
