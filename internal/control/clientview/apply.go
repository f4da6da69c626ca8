package clientview

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The limits of a job's client views. Every reader of the job decodes their text.
const (
	maxViews          = 1000
	maxIndexes        = 32 // of one view
	maxStatements     = 5000
	maxStatementBytes = 256 << 10
	maxScriptBytes    = 16 << 20
	maxNameBytes      = 255
)

// MaxHeight bounds the syntax trees of clients, and so the recursion of all later passes.
const MaxHeight = 2500

// Job is the part of a job's state on which a request depends.
type Job struct {
	Stored   *plan.Plan   // the committed plan
	Manifest *pb.Manifest // that has this plan
	// Script has the statements of the job's file, and those of clients as earlier requests have left them.
	Script plan.Script
}

// Change is the effect of a request on the script.
type Change struct {
	Script  plan.Script
	Touched []string   // the views whose statements have changed, or that are built again
	Built   []string   // those of them that the request has created, replaced or indexed
	Awaited []string   // Built, and the views that the request would have created if they did not exist
	Retried []string   // the views that are built again even if their query is unchanged
	Notices [][]string // for each statement
}

// Apply returns the script after a request. It does no I/O, and binds no query. The error is a *plan.Refusal.
func Apply(job Job, r request.Request) (Change, error) {
	if refusal := request.Clients.Check(r); refusal != nil {
		return Change{}, refusal
	}
	if len(r.Statements) > maxStatements {
		return Change{}, refusal(sqlstate.LimitExceeded, 0, "a transaction can have at most %d statements", maxStatements)
	}
	e := editor{Stored: job.Stored, Manifest: job.Manifest, request: r}
	e.Script = slices.Clone(job.Script)
	for i, s := range r.Statements {
		e.Notices = append(e.Notices, nil)
		e.origin = plan.Client{Request: r.ID, Position: i, Schema: job.Manifest.Job, Zone: s.Zone, Follows: s.Follows}
		if err := e.apply(s.Text); err != nil {
			err.Position = i
			return Change{}, err
		}
	}
	if err := e.checkSize(); err != nil {
		return Change{}, err
	}
	return e.Change, nil
}

// Parse returns the tree of a client's statement.
func Parse(text string) (parser.Statement, error) {
	tree, err := parse(text)
	if err != nil {
		return nil, err
	}
	return tree, nil
}

func parse(text string) (parser.Statement, *plan.Refusal) {
	if len(text) > maxStatementBytes {
		return nil, refusal(sqlstate.LimitExceeded, 0, "the statement is longer than %d KiB: move a part of its query "+
			"into another view", maxStatementBytes>>10)
	}
	trees, err := parser.ParseScript(text)
	if e, ok := errors.AsType[*parser.Error](err); ok {
		return nil, refusal(e.State, e.Offset, "%s", e.Message)
	}
	// The text becomes part of the script that people read, so nothing may follow the statement.
	if len(trees) != 1 || trees[0].Pos().End != len(text) {
		return nil, refusal(sqlstate.SyntaxError, 0, "expected exactly one statement")
	}
	if parser.Height(trees[0]) > MaxHeight {
		return nil, refusal(sqlstate.TooComplex, 0, "the statement nests deeper than %d", MaxHeight)
	}
	return trees[0], nil
}

func refusal(state sqlstate.Code, offset int, format string, args ...any) *plan.Refusal {
	return &plan.Refusal{State: string(state), Offset: offset, Message: fmt.Sprintf(format, args...)}
}

// editor applies the statements of one request.
type editor struct {
	Stored   *plan.Plan
	Manifest *pb.Manifest
	Change
	request request.Request
	origin  plan.Client // of the current statement
}

func (e *editor) apply(text string) *plan.Refusal {
	tree, err := parse(text)
	if err != nil {
		return err
	}
	switch n := tree.(type) {
	case *parser.CreateView:
		if n.Materialized && !n.Temporary {
			return e.createView(text, n)
		}
	case *parser.CreateIndex:
		return e.createIndex(text, n)
	case *parser.Comment:
		return e.comment(text, n)
	case *parser.Drop:
		switch n.Kind {
		case "materialized view":
			return e.dropViews(n)
		case "index":
			return e.dropIndexes(n)
		}
	}
	return refusal(sqlstate.InsufficientPrivilege, 0, "permission denied: in a job, a client can only create and drop "+
		"materialized views, their indexes and their comments")
}

func (e *editor) notice(format string, args ...any) {
	last := len(e.Notices) - 1
	e.Notices[last] = append(e.Notices[last], fmt.Sprintf(format, args...))
}

// nameIn returns the last part of a name, which must be in the job. It ignores the name of a database.
func (e *editor) nameIn(name []parser.Ident) (string, *plan.Refusal) {
	last := name[len(name)-1]
	if len(name) > 3 || (len(name) > 1 && name[len(name)-2].Normalized() != e.Manifest.Job) {
		return "", refusal(sqlstate.Unsupported, name[0].Start, "a statement or a transaction can change only one job, "+
			"and this one changes %s", e.Manifest.Job)
	}
	if len(last.Name) > maxNameBytes {
		return "", refusal(sqlstate.LimitExceeded, last.Start, "a name can have at most %d bytes", maxNameBytes)
	}
	return last.Normalized(), nil
}

// find returns the position of the statement that creates a materialized view, or -1.
func (e *editor) find(view string) int {
	return slices.IndexFunc(e.Script, func(s plan.Statement) bool { return s.View == view })
}

func (e *editor) findIndex(name string) int {
	return slices.IndexFunc(e.Script, func(s plan.Statement) bool { return s.Client.Index == name })
}

// ownView returns the name of a view that exists, and that clients may change.
func (e *editor) ownView(name []parser.Ident) (string, *plan.Refusal) {
	view, err := e.nameIn(name)
	if err != nil {
		return "", err
	}
	switch i := e.find(view); {
	case i < 0:
		return "", refusal(sqlstate.UndefinedTable, name[0].Start, "job %s has no materialized view %q", e.Manifest.Job, view)
	case !e.Script[i].IsFromClient():
		return "", refusal(sqlstate.InsufficientPrivilege, name[0].Start, "permission denied: the view %q belongs to "+
			"the script of job %s: edit the script, and start the job again", view, e.Manifest.Job)
	}
	return view, nil
}

// statement returns the current statement, for a view that it changes.
func (e *editor) statement(text, view string) plan.Statement {
	s := plan.Statement{Text: text, Client: e.origin}
	s.Client.View = view
	return s
}

func addTo(set *[]string, name string) {
	if !slices.Contains(*set, name) {
		*set = append(*set, name)
	}
}

func (e *editor) createView(text string, c *parser.CreateView) *plan.Refusal {
	view, err := e.nameIn(c.Name)
	if err != nil {
		return err
	}
	s := e.statement(text, view)
	s.View, s.Query = view, c.Query.In(text)
	addTo(&e.Awaited, view)
	switch i := e.find(view); {
	case i < 0:
		e.Script = append(e.Script, s)
	case c.IfNotExists:
		e.notice("relation %q already exists, skipping", view)
		return nil
	case !c.Replace:
		return refusal(sqlstate.DuplicateTable, c.Name[0].Start, "job %s already has a view %q: use CREATE OR REPLACE",
			e.Manifest.Job, view)
	default:
		if changes, err := e.replaceView(i, s, c); !changes {
			return err
		}
	}
	addTo(&e.Touched, view)
	addTo(&e.Built, view)
	return nil
}

// replaceView puts s in the place of the statement at position i, and reports whether that is a change.
func (e *editor) replaceView(i int, s plan.Statement, c *parser.CreateView) (bool, *plan.Refusal) {
	if _, err := e.ownView(c.Name); err != nil {
		return false, err
	}
	old, failure := e.Script[i], e.failureOf(s.View)
	was, is := old.Client, s.Client
	isSame := old.Text == s.Text && was.Zone == is.Zone && was.Schema == is.Schema && was.Follows == is.Follows
	isOutdated := failure != nil || e.omitsColumns(s.View)
	if isSame && !isOutdated {
		return false, nil
	}
	if failure.GetLosesInput() && !e.request.AllowStateLoss {
		return false, refusal(sqlstate.WrongState, c.Name[0].Start, "the view %q has failed, and input of its earlier "+
			"rows may have expired since: to build it from the input that remains, SET allow_state_loss = on", s.View)
	}
	if isOutdated {
		addTo(&e.Retried, s.View)
	}
	e.Script[i] = s
	return true, nil
}

// omitsColumns reports whether a view selects * from a table that has gained a column since.
func (e *editor) omitsColumns(view string) bool {
	for source, known := range StarsOf(e.Stored, view) {
		isNew := func(column string) bool { return !slices.Contains(known, column) }
		if slices.ContainsFunc(checkpoint.SourceOf(e.Manifest, source).GetOmittedColumns(), isNew) {
			return true
		}
	}
	return false
}

// StarsOf returns plan.Relation.Stars of a materialized view.
func StarsOf(p *plan.Plan, view string) map[string][]string {
	id := plan.MaterializedRelation.ID(view)
	if i := slices.IndexFunc(p.Relations, func(r *plan.Relation) bool { return r.ID == id }); i >= 0 {
		return p.Relations[i].Stars
	}
	return nil
}

// failureOf returns the failure of a view that the job has set aside, or nil.
func (e *editor) failureOf(view string) *pb.ResultFailure {
	return checkpoint.RecordOfView(e.Manifest, view).GetFailure()
}

func (e *editor) createIndex(text string, c *parser.CreateIndex) *plan.Refusal {
	view, err := e.ownView(c.Table)
	if err != nil {
		return err
	}
	if e.failureOf(view) != nil && !slices.Contains(e.Retried, view) { // the job would not check its columns
		return refusal(sqlstate.WrongState, c.Table[0].Start, "the view %q has failed: replace it first", view)
	}
	isTaken := func(name string) bool { return e.find(name) >= 0 || e.findIndex(name) >= 0 }
	s := e.statement(text, view)
	if c.Name == nil {
		s.Client.Index = c.GenerateName(view, isTaken)
	} else if s.Client.Index, err = e.nameIn([]parser.Ident{*c.Name}); err != nil {
		return err
	}
	indexes := 0
	for _, other := range e.Script {
		if other.Client.View == view && other.Client.Index != "" {
			indexes++
		}
	}
	switch name := s.Client.Index; {
	case isTaken(name) && c.IfNotExists:
		e.notice("relation %q already exists, skipping", name)
		return nil
	case isTaken(name):
		return refusal(sqlstate.DuplicateTable, c.Name.Start, "there is already a view or an index %q", name)
	case indexes == maxIndexes:
		return refusal(sqlstate.LimitExceeded, 0, "a view can have at most %d indexes", maxIndexes)
	}
	e.Script = append(e.Script, s)
	addTo(&e.Touched, view)
	addTo(&e.Built, view)
	addTo(&e.Awaited, view)
	return nil
}

func (e *editor) comment(text string, c *parser.Comment) *plan.Refusal {
	view, err := e.ownView(c.Relation)
	if err != nil {
		return err
	}
	s := e.statement(text, view)
	s.Comment = plan.Comment{Relation: view, Column: c.Column.Normalized(), Text: c.Text}
	i := slices.IndexFunc(e.Script, func(other plan.Statement) bool {
		return other.IsFromClient() && other.Comment.Relation == view && other.Comment.Column == s.Comment.Column
	})
	switch {
	case i < 0:
		e.Script = append(e.Script, s)
	case e.Script[i].Text == text:
		return nil
	default:
		e.Script[i] = s
	}
	addTo(&e.Touched, view)
	return nil
}

func (e *editor) dropIndexes(d *parser.Drop) *plan.Refusal {
	for _, name := range d.Names {
		index, err := e.nameIn(name)
		if err != nil {
			return err
		}
		switch i := e.findIndex(index); {
		case i >= 0:
			addTo(&e.Touched, e.Script[i].Client.View)
			e.Script = slices.Delete(e.Script, i, i+1)
		case d.IfExists:
			e.notice("index %q does not exist, skipping", index)
		default:
			return refusal(sqlstate.UndefinedObject, name[0].Start, "no client has created an index %q in job %s", index,
				e.Manifest.Job)
		}
	}
	return nil
}

func (e *editor) dropViews(d *parser.Drop) *plan.Refusal {
	var dropped []string
	for _, name := range d.Names {
		view, err := e.ownView(name)
		switch {
		case err == nil:
			addTo(&dropped, view)
		case d.IfExists && err.State == string(sqlstate.UndefinedTable):
			e.notice("materialized view %q does not exist, skipping", name[len(name)-1].Normalized())
		default:
			return err
		}
	}
	readers := e.readersOf(dropped)
	if len(readers) > 0 && !d.Cascade {
		return refusal(sqlstate.DependentObjects, 0, "cannot drop %s, because other views depend on it: %s. Use CASCADE "+
			"to drop them too", strings.Join(dropped, ", "), strings.Join(readers, ", "))
	}
	for _, view := range readers {
		e.notice("drop cascades to materialized view %s.%s", e.Manifest.Job, view)
	}
	dropped = append(dropped, readers...)
	isDropped := func(view string) bool { return slices.Contains(dropped, view) }
	e.Script = slices.DeleteFunc(e.Script, func(s plan.Statement) bool { return isDropped(s.Client.View) })
	e.Built, e.Awaited = slices.DeleteFunc(e.Built, isDropped), slices.DeleteFunc(e.Awaited, isDropped)
	for _, view := range dropped {
		addTo(&e.Touched, view)
		if e.failureOf(view) != nil { // a later statement may create it again, with the same text
			addTo(&e.Retried, view)
		}
	}
	return nil
}

// readersOf returns the other client views that read some views, directly or not. It uses the bound queries of the
// stored plan, because a name in the text may stand for a WITH query. It therefore skips the views that have been
// replaced since. If these read a dropped view, they fail to compile.
func (e *editor) readersOf(views []string) (readers []string) {
	isStored := map[plan.Statement]bool{}
	for _, s := range e.Stored.Script {
		isStored[s] = true
	}
	reads := map[string][]string{} // by view
	for _, r := range e.Stored.Relations {
		if r.Kind == plan.MaterializedRelation {
			reads[r.Name] = r.Reads
		}
	}
	for _, r := range checkpoint.FailedResults(e.Manifest) {
		for _, input := range r.Failure.Views {
			if !r.Sink {
				reads[r.Name] = append(reads[r.Name], plan.MaterializedRelation.ID(input))
			}
		}
	}
	for queue := slices.Clone(views); len(queue) > 0; queue = queue[1:] {
		id := plan.MaterializedRelation.ID(queue[0])
		for _, s := range e.Script {
			isReader := s.IsFromClient() && isStored[s] && slices.Contains(reads[s.View], id)
			if isReader && !slices.Contains(views, s.View) && !slices.Contains(readers, s.View) {
				readers, queue = append(readers, s.View), append(queue, s.View)
			}
		}
	}
	return readers
}

func (e *editor) checkSize() *plan.Refusal {
	views, bytes := 0, 0
	for _, s := range e.Script.OfClients() {
		bytes += len(s.Text) + len(s.Client.Zone) + len(s.Client.Follows)
		if s.View != "" {
			views++
		}
	}
	if views > maxViews || bytes > maxScriptBytes {
		return refusal(sqlstate.LimitExceeded, 0, "a job can have at most %d client views, with %d MiB of text: drop "+
			"some, or create this one in another job", maxViews, maxScriptBytes>>20)
	}
	return nil
}
