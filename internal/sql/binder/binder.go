// Package binder resolves the names and types of a query, and translates it to package algebra.
//
// It follows the rules of PostgreSQL 15 for scopes, column names, grouping and result types. Scalar
// expressions go through parser.Lowering and package kernel. The binder replaces only what needs a
// query: columns, aggregates, window functions, set-returning functions and subqueries. Each of
// these becomes a column, and select.go adds the operators that compute it.
//
// Errors have the type *parser.Error. Inside the package they are panics, as in the parser.
package binder

import (
	"errors"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/settings"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// Catalog finds the relations that a query names. The binder adds a position to its errors, and keeps
// the state of a *parser.Error.
type Catalog interface {
	// Relation returns a table or a view.
	Relation(name []parser.Ident) (Entry, error)
	// File returns the rows of a path, URL or glob. The identity of the node tells the catalog
	// whose text has named the file; see ADR 193.
	File(ref *parser.FileRef) (*algebra.Table, error)
}

// SinkCatalog is a Catalog whose queries can write to tables.
type SinkCatalog interface {
	// UseSink returns an error unless the text that contains ref may write to that table.
	UseSink(ref *parser.SinkRef) error
}

// Entry is a relation of a catalog. Either Table or View is set.
type Entry struct {
	Table *algebra.Table
	View  *View
	// SystemColumns counts the last columns of Table that * omits, such as tableoid.
	SystemColumns int
	// HasChildren means that Table includes the rows of its partitions or heirs, which ONLY would omit.
	HasChildren bool
	// Names replaces the name of each column of Table, unless it is nil. An empty name hides its column.
	Names []string
	// FieldNames names each column of Table in a whole row, unless it is nil. As in Postgres, a row has the
	// current columns, whichever the query knows.
	FieldNames []string
	// Excluded has the columns that a mirror withholds from Table. A query may name them, but fails if its
	// result depends on one.
	Excluded []plan.ExcludedColumn
	// ExcludedNames is like Names for the columns in Excluded.
	ExcludedNames []string
	// Choose returns those of the relation's columns that the query may see, in the order of *. Names
	// that the relation lacks are ignored. It may be nil.
	Choose func(columns []string) []string
}

// View is a query that is bound again wherever its name appears.
type View struct {
	Source  string // the text that the positions refer to
	Query   *parser.Query
	Columns []parser.Ident
	Zone    string // the time zone of its literals; defaults to the session time zone
	// Catalog resolves its names. It defaults to the statement's catalog.
	Catalog Catalog
	Origin  Origin
	Problem error // why a view with an origin cannot be read; Query is then nil
	// OmitsColumns means that the view has gained columns since the statement was written, and Query lacks them.
	OmitsColumns bool
}

// Env is the context of a statement.
type Env struct {
	Catalog    Catalog
	Now        time.Time   // the value of now(); zero in a query that is kept up to date
	Zone       string      // the session time zone, as calendar.SettingZone takes it; empty: UTC
	Parameters []plan.Expr // the values of $1, $2 and so on; a string literal adopts the type of its context

	// ClockStep makes now() advance in steps in a query that is kept up to date; 0: continuously.
	ClockStep time.Duration
	// MaxDepth limits the steps of a recursive query that is kept up to date; 0: DefaultMaxDepth.
	MaxDepth int

	KeepsUTC    bool   // sources and windows ignore Zone; see plan.Plan.HasLocalTimes
	NotesZones  bool   // fill in Binder.Zones, which takes time
	LiteralZone string // the time zone of timestamptz literals; defaults to Zone

	Style settings.Style // of the session or the database

	Inferred map[int]arrow.DataType // receives the type of each Placeholder by number; may be nil
}

// Relation is a bound query.
type Relation struct {
	Node    *algebra.Node // has the columns of Outputs and Order
	Outputs []Output
	Order   []plan.Order

	// incidental is set if no ORDER BY asks for the order, which Postgres has by the way it produces the
	// rows, as with unnest. Order-sensitive operators follow it, but a result is not sorted for it.
	incidental bool
}

// result returns r as the result of a statement.
func (r Relation) result() Relation {
	if r.incidental {
		r.Order, r.incidental = nil, false
	}
	return r
}

// Output is a column of a result. Several outputs may have the same name, or the same column.
type Output struct {
	Name     string
	Column   string
	Untyped  bool // a null or a string literal, which takes the type that its context expects
	isString bool // it is such a string literal
}

// Columns returns the column of each output.
func (r Relation) Columns() (columns []string) {
	for _, o := range r.Outputs {
		columns = append(columns, o.Column)
	}
	return columns
}

// Recursion is a query of WITH RECURSIVE. A plan has no cycles, so the rest of the statement reads
// its result as a table, which must be computed first; see Binder.Recursions.
type Recursion struct {
	Initial, Step Relation // their outputs have the schema of Working and Result
	Distinct      bool     // UNION without ALL

	// The caller sets the batches of both. Step reads Working: the new rows of the last iteration.
	Working, Result *algebra.Records
}

// WholeRow is a name that denotes the row of a table.
type WholeRow struct {
	Table *algebra.Table
	// Renamed is nil if the text knows each field by its current name. The binder leaves its Table empty.
	Renamed *plan.RenamedRow
}

// Binder binds the queries of one statement.
type Binder struct {
	*algebra.Columns
	ReadsClock bool // a query depends on Env.Now
	HasStar    bool // a select list has * or table.*
	// UsesDatabase is set if the statement names a type or a function of another database, which may change it.
	UsesDatabase bool
	// WholeRows lists the places where the statement uses the row of a table as a value, as in to_jsonb(t).
	WholeRows []WholeRow
	// Zones is complete only with Env.NotesZones.
	Zones plan.ZoneUse
	// Recursions must be computed in this order before a plan of the statement is built.
	Recursions []Recursion

	env      Env
	source   string
	bare     map[string]bool // the names that stand alone somewhere, and so may denote the row of a table
	rows     []plan.Expr     // see noteRow
	guards   []*guard        // of the enclosing subqueries
	inlining []*Function     // whose bodies are being bound
	volatile []*Function     // the external functions in use that are not IMMUTABLE
	// aroundRecursion is the scope that encloses the current recursion of a query that runs once.
	aroundRecursion *scope
	// These columns hold the event time of a table with a watermark, and proctime().
	eventTimes, procTimes map[string]bool
	windowBounds          map[string]windowBound // by column
	work                  int                    // the number of query blocks so far
	viewHeight            int                    // the sum of the heights of the views that are being bound
	zoneName              string                 // Env.Zone, as current_setting spells it
	literalZone           string                 // see writtenIn; empty: the zone of the session

	excluded map[string]string // by column of a scan: the error for a result that depends on it

	lowerBounds map[string]lowerBound // by column; see boundOf
	vectorCasts []arrow.DataType      // the array types to which vectors have been cast

	sawUnknownFunction bool          // see IsBuiltIn
	refusal            *parser.Error // see refuse

	unevaluated bool                    // Postgres would discard the current expression before it computes constants
	unreadLists map[*parser.Select]bool // the queries of EXISTS
	usingValues map[string]plan.Expr    // of the columns that USING computes

	collations     []string          // the distinct defaults of the statement's tables; see withDefaultCollation
	jsonCollations map[string]string // by column, as in algebra.Table

	// bindExpr is block.lower. The grammar is recursive: an expression may contain any construct, and each
	// construct contains expressions. The constructs recurse through this field, so that they do not depend
	// on each other.
	bindExpr func(*block, parser.Expr) plan.Expr
	// bindUserTable is Binder.userTable, likewise: the body of a function in FROM is a query.
	bindUserTable func(*Binder, *parser.TableFunction, *scope) (source, bool)
}

// maxBlocks bounds the expansion of nested views, which may be exponential.
const maxBlocks = 10_000

// maxViewHeight bounds the recursion through views that read views. A stack overflow would end the
// process.
const maxViewHeight = 5000

// Field describes an output as a column of a table or view.
func (b *Binder) Field(o Output) arrow.Field {
	return arrow.Field{Name: o.Name, Type: b.Type(o.Column), Nullable: true}
}

func (b *Binder) fail(at node, state sqlstate.Code, format string, args ...any) {
	panic(&parser.Error{Source: b.source, Offset: at.Pos().Start, Message: fmt.Sprintf(format, args...), State: state})
}

func (b *Binder) unsupported(at node, feature string) {
	b.fail(at, sqlstate.Unsupported, "%s is not supported", feature)
}

// check fails if err is not nil. state applies unless err has its own, and so does the position.
func (b *Binder) check(at node, state sqlstate.Code, err error) {
	located, fromParser := errors.AsType[*parser.Error](err)
	row, fromRow := errors.AsType[*inline.RowError](err)
	switch {
	case fromParser && located.Source != "":
		panic(located)
	case fromParser:
		b.fail(at, located.State, "%s", located.Message)
	case fromRow:
		b.fail(at, row.State, "%v", err)
	case err != nil:
		b.fail(at, sqlstate.Of(err, state), "%v", err)
	}
}

// define names an expression as a new column.
func (b *Binder) define(hint string, e plan.Expr) plan.Expr {
	column := b.Define(hint, e)
	b.eventTimes[column.Name] = b.eventTimes[e.Column]
	b.procTimes[column.Name] = b.procTimes[e.Column] || e.Column == algebra.ProcTime
	if end, ok := b.endOfWindowTime(e); ok {
		b.windowBounds[column.Name] = windowBound{lastMillisecond, b.windowBounds[end].window}
	} else if e.Op == plan.OpCol {
		b.windowBounds[column.Name] = b.windowBounds[e.Column]
	}
	b.lowerBounds[column.Name] = b.boundOf(e)
	b.jsonCollations[column.Name] = b.jsonCollation(e)
	return column
}

// unevaluatedIf sets unevaluated, if the condition holds, until the returned function is called.
func (b *Binder) unevaluatedIf(condition bool) (restore func()) {
	was := b.unevaluated
	b.unevaluated = was || condition
	return func() { b.unevaluated = was }
}

func (b *Binder) functionsNamed(name string) []*Function {
	if catalog, ok := b.env.Catalog.(FunctionCatalog); ok {
		return catalog.Functions(name)
	}
	return nil
}
