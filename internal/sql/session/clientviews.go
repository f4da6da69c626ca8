package session

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/sql/settings"
	"github.com/sabot-stream/sabot/view"
)

// A statement about a view or a schema of a job edits that job. The session checks it as far as it
// can, and then passes its text to the job; see package clientview.

// jobEdit holds the statements of one request.
type jobEdit struct {
	job        string
	request    request.Request
	statements []Statement // for the positions of errors
	needsJob   bool        // it is an error if the job does not answer
	// draft is the effect of the accepted statements on the plan basis. It has no script if only
	// the job can tell.
	draft clientview.Change
	basis *plan.Plan
}

// with returns the edit with a further statement. The receiver may be nil.
func (e *jobEdit) with(job string, st Statement, text request.Statement) *jobEdit {
	next := &jobEdit{job: job}
	if e != nil {
		*next = *e
	}
	next.request.Statements = append(slices.Clip(next.request.Statements), text)
	next.statements = append(slices.Clip(next.statements), st)
	return next
}

// locate returns a refusal as an error in the statement that it concerns.
func (e *jobEdit) locate(r *plan.Refusal) error {
	st := e.statements[min(r.Position, len(e.statements)-1)]
	at := st.Tree.Pos()
	return &Error{File: st.File, Source: st.Source, Offset: min(at.Start+r.Offset, at.End), Message: r.Message,
		State: sqlstate.Code(r.State)}
}

// Edits holds the statements with which a transaction changes a job. The zero value has none. It is immutable.
type Edits struct{ pending *jobEdit }

// DeferEdits makes the statements that change a job wait for CommitEdits, and replaces those that are waiting.
func (s *Session) DeferEdits(waiting Edits) { s.deferred = &waiting }

// DeferredEdits returns the statements that are waiting.
func (s *Session) DeferredEdits() Edits {
	if s.deferred == nil {
		return Edits{}
	}
	return *s.deferred
}

// DiscardEdits drops the statements that are waiting. Later ones take effect at once.
func (s *Session) DiscardEdits() { s.deferred = nil }

// CommitEdits applies the statements that are waiting as one edit, and waits until its views are built. Errors
// have the type *Error. Those that concern no single statement are located at commit.
func (s *Session) CommitEdits(ctx context.Context, commit Statement) (err error) {
	e := s.DeferredEdits().pending
	s.deferred = nil
	if e == nil {
		return nil
	}
	x := s.begin(commit)
	defer x.finish(&err)
	job, err := x.newestJob(ctx, e.job)
	if err == nil {
		_, err = x.publish(ctx, job, e)
	}
	x.sendWarnings()
	return err
}

// publish is like submit, and then waits until every server shows the edit.
func (x *execution) publish(ctx context.Context, job storedJob, e *jobEdit) (clientview.Change, error) {
	change, err := x.submit(ctx, job, e)
	if err == nil { // It is too late for a cancellation, and the wait is short.
		err = x.db.cache.Settle(context.WithoutCancel(ctx), e.job)
	}
	return change, err
}

// storedJob is a commit of a job, with its decoded plan.
type storedJob struct {
	commit   *view.View
	manifest *pb.Manifest
	plan     *plan.Plan
}

func (j storedJob) apply(e *jobEdit) (clientview.Change, error) {
	r := e.request
	r.ID = "draft"
	apply := clientview.Apply
	// dbt sends a comment for each column. Only COMMIT needs to apply all of them again.
	if e.basis == j.plan && e.draft.Script != nil && len(e.draft.Notices) < len(r.Statements) {
		apply = e.draft.Continue
	}
	change, err := apply(clientview.Job{Stored: j.plan, Manifest: j.manifest, Script: j.plan.Script}, r)
	if refusal, ok := errors.AsType[*plan.Refusal](err); ok {
		return change, e.locate(refusal)
	}
	return change, err
}

// newestJob reads the latest commit of a job, regardless of the transaction's snapshot.
func (x *execution) newestJob(ctx context.Context, name string) (storedJob, error) {
	commit, err := x.db.cache.Newest(ctx, name)
	if err != nil {
		return storedJob{}, err
	}
	return decodeJob(commit)
}

func decodeJob(commit *view.View) (job storedJob, err error) {
	job = storedJob{commit: commit, manifest: commit.Manifest()}
	job.plan, err = checkpoint.PlanOf(job.manifest)
	return job, err
}

// editJob runs a statement if it changes a job, and reports whether it does.
func (x *execution) editJob(ctx context.Context) (tag string, isEdit bool, err error) {
	name, tag := targetOf(x.Tree)
	if x.db.cache == nil {
		return "", false, nil
	}
	if name == nil {
		return "", false, x.checkWritesNoJob(ctx)
	}
	var edited *published.Catalog
	var isDefaultPath bool
	err = x.locked(ctx, func() (err error) {
		if edited, err = x.findEditedJob(ctx, name); err != nil {
			return err
		}
		if err := x.adoptDefaults(ctx, edited); err != nil || edited == nil {
			return err
		}
		isDefaultPath, err = x.hasDefaultPathOf(ctx, edited)
		return err
	})
	if err != nil || edited == nil {
		return "", false, err
	}
	job, err := x.newestJob(ctx, edited.Job)
	if err != nil {
		return "", true, err
	}
	if err := x.checkEdit(job, name); err != nil {
		return "", true, err
	}
	follows, err := x.followedViews(ctx, edited)
	if err != nil {
		return "", true, err
	}
	text := request.Statement{Text: x.Tree.Pos().In(x.Source), Follows: follows,
		Zone: x.timeZone(), IsDefaultZone: !x.Settings.IsChosen("timezone"),
		Path: plan.ListOf(x.Settings.SearchPath()...), IsDefaultPath: isDefaultPath}
	e := x.DeferredEdits().pending.with(job.manifest.Job, x.Statement, text)
	_, isFresh := x.Settings.MaxStaleness()
	e.needsJob = e.needsJob || isFresh
	e.request.AllowStateLoss = e.request.AllowStateLoss || x.Settings.Value("allow_state_loss") == "on"
	if e.job != job.manifest.Job {
		return "", true, problem(sqlstate.Unsupported, "a transaction can change only one job, and this one changes %s",
			e.job)
	}
	var change clientview.Change
	if x.deferred == nil {
		change, err = x.publish(ctx, job, e)
	} else if change, _, err = x.try(ctx, job, e); err == nil {
		e.draft, e.basis = change, job.plan
		x.deferred.pending = e
	}
	if err == nil && len(change.Notices) == len(e.statements) {
		x.warnings = slices.Concat(change.Notices[len(e.statements)-1], x.warnings)
	}
	return tag, true, err
}

// checkWritesNoJob refuses a statement that takes a relation of a job for a table.
func (x *execution) checkWritesNoJob(ctx context.Context) error {
	var name []parser.Ident
	switch n := x.Tree.(type) {
	case *parser.Insert:
		name = n.Table
	case *parser.Update:
		name = n.Table.Name
	case *parser.Drop:
		if n.Kind == "table" && (!n.IfExists || len(n.Names[0]) > 1) { // a script may clear its own tables
			name = n.Names[0]
		}
	}
	if name == nil {
		return nil
	}
	var found jobRelation
	err := x.locked(ctx, func() (err error) {
		if !x.isLocal(name) {
			found, err = x.findInJobs(ctx, name[max(0, len(name)-2):])
		}
		return err
	})
	drop, isDrop := x.Tree.(*parser.Drop)
	r, kind := found.named, "view"
	if found.view != nil {
		kind = "materialized view"
	}
	switch {
	case isDrop && drop.IfExists && (r == nil || r.Schema != name[len(name)-2].Normalized()):
		return nil
	case r == nil:
		return x.at(&name[0], err)
	case r.IsMirrored():
		return x.errorAt(&name[0], sqlstate.WrongObjectType, "%s.%s is a mirrored table, which only its database can "+
			"change", r.Schema, r.Name)
	case isDrop:
		return x.errorAt(&name[0], sqlstate.WrongObjectType, "%s.%s is a %s: use DROP %s", r.Schema, r.Name, kind,
			strings.ToUpper(kind))
	}
	return x.errorAt(&name[0], sqlstate.WrongObjectType, "%s.%s is a %s, which only its job can change",
		r.Schema, r.Name, kind)
}

// MayEdit reports whether a statement is of a kind that can change a job.
func MayEdit(st Statement) bool {
	name, _ := targetOf(st.Tree)
	return name != nil
}

// targetOf returns the name of the object that a statement creates, changes or drops, and its
// command tag. It returns nil for any other statement.
func targetOf(tree parser.Statement) (name []parser.Ident, tag string) {
	switch n := tree.(type) {
	case *parser.CreateView:
		if !n.Temporary && n.Materialized {
			return n.Name, "CREATE MATERIALIZED VIEW"
		} else if !n.Temporary {
			return n.Name, "CREATE VIEW"
		}
	case *parser.CreateSchema:
		return []parser.Ident{n.Name}, "CREATE SCHEMA"
	case *parser.Rename:
		return n.Name, "ALTER " + strings.ToUpper(n.Kind)
	case *parser.CreateTable:
		if !n.Temporary && len(n.Name) > 1 {
			return n.Name, "CREATE TABLE"
		}
	case *parser.CreateIndex:
		return n.Table, "CREATE INDEX"
	case *parser.Comment:
		return n.Relation, "COMMENT"
	case *parser.Drop:
		if slices.Contains([]string{"view", "materialized view", "index", "schema"}, n.Kind) {
			return n.Names[0], "DROP " + strings.ToUpper(n.Kind)
		}
	}
	return nil, ""
}

// checkEdit refuses a statement that the job does not take, or that the session may not send.
func (x *execution) checkEdit(job storedJob, name []parser.Ident) error {
	schema, at := job.manifest.Job, &name[0]
	created, _ := x.Tree.(*parser.CreateView)
	_, isTable := x.Tree.(*parser.CreateTable)
	switch {
	case !job.plan.TakesRequests():
		return x.errorAt(at, sqlstate.InsufficientPrivilege, "only its script can change job %s: make the change "+
			"there, or add SET client_views = true, and start the job again", schema)
	case !x.grants.MayCreate(schema):
		return x.errorAt(at, sqlstate.InsufficientPrivilege, "permission denied: the user %q needs the grant create:%s",
			x.User, schema)
	case isTable && strings.HasSuffix(name[len(name)-1].Name, "__dbt_tmp"):
		return x.errorAt(at, sqlstate.Unsupported, "a job has no tables of its own, so dbt must build this model as a "+
			"materialized view: add the macros that sabot init --dbt writes to the project")
	case isTable:
		return x.errorAt(at, sqlstate.Unsupported, "in job %s, only materialized views can store rows: write "+
			"CREATE MATERIALIZED VIEW", schema)
	case created == nil:
		return nil
	}
	return parser.Walk(created, func(node parser.Statement, _ int) error {
		if p, ok := node.(*parser.Parameter); ok {
			return x.errorAt(p, sqlstate.Unsupported, "a view cannot have parameters")
		}
		// The job binds the view with the settings of its database, and not with those of the session.
		if l, ok := node.(*parser.Literal); ok && l.Kind == parser.StringLiteral && x.Settings.IsChosen("datestyle") {
			for _, h := range x.Settings.Style().Hazards() {
				if h.Reading == settings.AsDate && h.Pattern.MatchString(l.Text) {
					return x.errorAt(l, sqlstate.Unsupported, "%s; or RESET datestyle", h.Message)
				}
			}
		}
		return nil
	})
}

// followedViews returns plan.Client.Follows for the statement: the views of other jobs that it names, and that the
// session may read. The job refuses any other.
func (x *execution) followedViews(ctx context.Context, edited *published.Catalog) (follows string, _ error) {
	if _, hasQuery := x.Tree.(*parser.CreateView); !hasQuery {
		return "", nil
	}
	own, _ := x.draftOf(edited)
	otherJob := func(id parser.Ident) (*published.Catalog, error) {
		name := id.Normalized()
		isMirror := slices.ContainsFunc(edited.Plan.Mirrors, func(m plan.Mirror) bool { return m.Name == name })
		if name == edited.Job || name == namespace.Public || isMirror {
			return nil, nil
		}
		return x.jobs.Catalog(ctx, name)
	}
	for _, table := range parser.NodesOf[*parser.TableRef](x.Tree) {
		name, last := table.Name, len(table.Name)-1
		if last == 0 {
			continue
		}
		schema, view := name[last-1].Normalized(), name[last].Normalized()
		if r, _ := own.Resolve(namespace.Scope{}, parser.Identifiers(name)); r == nil {
			other, err := otherJob(name[last-1])
			if err != nil {
				return "", err
			}
			if other != nil && other.IsGranted(plan.Target{Name: view}) {
				follows = plan.WithFollowed(follows, schema, view)
				continue
			}
		}
		if last != 2 || schema == edited.Job {
			continue
		}
		// The job ignores the name of a database, and would read its own relation.
		if other, err := otherJob(name[0]); x.isTemporary(ctx, err) {
			return "", err
		} else if other != nil && other.Job != schema {
			return "", x.errorAt(table, sqlstate.Unsupported, "a view can read only the materialized views of another "+
				"job: write %s.%q", other.Job, namespace.Key(schema, view))
		}
	}
	return x.withInlinedFollows(ctx, follows, own)
}

// withInlinedFollows adds the granted views of other jobs that plain views lead to.
func (x *execution) withInlinedFollows(ctx context.Context, follows string, own *namespace.Catalog) (string, error) {
	var inputs []*namespace.Relation
	scope := namespace.Scope{Path: append(x.Settings.SearchPath(), own.Job)}
	for _, table := range parser.NodesOf[*parser.TableRef](x.Tree) {
		r, _ := own.Resolve(scope, parser.Identifiers(table.Name)) // The job reports an ambiguous name.
		inputs = append(inputs, r)
	}
	for _, t := range clientview.FollowedThrough(own, inputs...) {
		other, err := x.jobs.Catalog(ctx, t.Job)
		if err != nil {
			return "", err
		}
		if other != nil && other.IsGranted(plan.Target{Name: t.Name}) {
			follows = plan.WithFollowed(follows, t.Job, t.Name)
		}
	}
	return follows, nil
}
