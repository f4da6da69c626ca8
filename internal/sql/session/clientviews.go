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
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/view"
)

// A statement about a materialized view in a job's schema edits that job. The session checks it as far as it can,
// and then passes its text to the job; see package clientview.

// jobEdit holds the statements of one request.
type jobEdit struct {
	job        string
	request    request.Request
	statements []Statement // for the positions of errors
	needsJob   bool        // it is an error if the job does not answer
}

// with returns the edit with a further statement. The receiver may be nil.
func (e *jobEdit) with(job string, st Statement, zone, follows string) *jobEdit {
	next := &jobEdit{job: job}
	if e != nil {
		*next = *e
	}
	text := request.Statement{Text: st.Tree.Pos().In(st.Source), Zone: zone, Follows: follows}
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
		_, err = x.submit(ctx, job, e)
	}
	x.sendWarnings()
	return err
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
	change, err := clientview.Apply(clientview.Job{Stored: j.plan, Manifest: j.manifest, Script: j.plan.Script}, r)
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
	job, isEdit, err := x.findEditedJob(ctx, name)
	if err != nil || !isEdit {
		return "", isEdit, err
	}
	if err := x.checkEdit(job, name); err != nil {
		return "", true, err
	}
	follows, err := x.followedViews(ctx, job)
	if err != nil {
		return "", true, err
	}
	e := x.DeferredEdits().pending.with(job.manifest.Job, x.Statement, x.timeZone(), follows)
	_, isFresh := x.Settings.MaxStaleness()
	e.needsJob = e.needsJob || isFresh
	e.request.AllowStateLoss = e.request.AllowStateLoss || x.Settings.Value("allow_state_loss") == "on"
	if e.job != job.manifest.Job {
		return "", true, problem(sqlstate.Unsupported, "a transaction can change only one job, and this one changes %s",
			e.job)
	}
	var change clientview.Change
	if x.deferred == nil {
		change, err = x.submit(ctx, job, e)
	} else if change, _, err = x.try(ctx, job, e); err == nil {
		x.deferred.pending = e
	}
	if err == nil && len(change.Notices) == len(e.statements) {
		x.warnings = slices.Concat(change.Notices[len(e.statements)-1], x.warnings)
	}
	return tag, true, err
}

// checkWritesNoJob refuses a statement that takes a relation of a job for a table or a plain view.
func (x *execution) checkWritesNoJob(ctx context.Context) error {
	var name []parser.Ident
	switch n := x.Tree.(type) {
	case *parser.Insert:
		name = n.Table
	case *parser.Update:
		name = n.Table.Name
	case *parser.Drop:
		if n.Kind == "view" || n.Kind == "table" {
			name = n.Names[0]
		}
	}
	if len(name) < 2 || name[len(name)-2].Normalized() == "public" {
		return nil
	}
	var found jobRelation
	err := x.locked(ctx, func() (err error) {
		found, err = x.findInJobs(ctx, name[len(name)-2:])
		return err
	})
	drop, isDrop := x.Tree.(*parser.Drop)
	switch {
	case found.table != nil:
		return x.errorAt(&name[0], sqlstate.WrongObjectType, "%s.%s is a mirrored table, which only its database can "+
			"change", found.job, found.table.Name)
	case found.view != nil && isDrop:
		return x.errorAt(&name[0], sqlstate.WrongObjectType, "%s.%s is a materialized view: use DROP MATERIALIZED VIEW",
			found.job, found.view.Name)
	case found.view != nil:
		return x.errorAt(&name[0], sqlstate.WrongObjectType, "%s.%s is a materialized view, which only its job can "+
			"change", found.job, found.view.Name)
	case isDrop && drop.IfExists:
		return nil
	}
	return x.at(&name[0], err)
}

// targetOf returns the name of the relation that a statement creates, drops or describes, and its command tag. It
// returns nil for any other statement.
func targetOf(tree parser.Statement) (name []parser.Ident, tag string) {
	switch n := tree.(type) {
	case *parser.CreateView:
		if !n.Temporary {
			return n.Name, "CREATE MATERIALIZED VIEW"
		}
	case *parser.CreateTable:
		if !n.Temporary && len(n.Name) > 1 {
			return n.Name, "CREATE TABLE"
		}
	case *parser.CreateIndex:
		return n.Table, "CREATE INDEX"
	case *parser.Comment:
		return n.Relation, "COMMENT"
	case *parser.Drop:
		if n.Kind == "materialized view" || n.Kind == "index" {
			return n.Names[0], "DROP " + strings.ToUpper(n.Kind)
		}
	}
	return nil, ""
}

// findEditedJob returns the job in whose schema the target of the statement is, if there is one. A name without a
// schema means a job only if that takes client views.
func (x *execution) findEditedJob(ctx context.Context, name []parser.Ident) (_ storedJob, found bool, _ error) {
	schemas := append(x.Settings.SearchPath(), x.db.opt.Job)
	if len(name) > 1 {
		schemas = []string{name[len(name)-2].Normalized()}
	}
	created, creates := x.Tree.(*parser.CreateView)
	if len(name) == 1 && creates && !created.Materialized {
		return storedJob{}, false, nil
	}
	for _, schema := range schemas {
		// Only the owner can create a durable object in public. Any session may have a temporary one there.
		if schema == "public" && ((creates && x.access.isOwner()) || (!creates && x.hasRelation(ctx, name))) {
			break
		}
		_, exists, err := x.jobs.Views(ctx, schema)
		if err != nil {
			return storedJob{}, false, err
		}
		if !exists {
			continue
		}
		job, err := x.newestJob(ctx, schema)
		if err != nil || len(name) > 1 {
			return job, err == nil, err
		}
		if job.plan.TakesRequests() && (creates || x.hasClientObject(job, name[0].Normalized())) {
			return job, true, nil
		}
	}
	return storedJob{}, false, nil
}

func (x *execution) hasRelation(ctx context.Context, name []parser.Ident) (found bool) {
	_ = x.locked(ctx, func() error { // the statement fails later if ctx has ended
		_, err := x.lookup(name)
		found = err == nil
		return nil
	})
	return found
}

// hasClientObject reports whether a job has a materialized view or a client's index with a name, as the
// transaction sees it.
func (x *execution) hasClientObject(job storedJob, name string) bool {
	script := job.plan.Script
	if e := x.DeferredEdits().pending; e != nil && e.job == job.manifest.Job {
		if change, err := job.apply(e); err == nil {
			script = change.Script
		}
	}
	return slices.ContainsFunc(script, func(s plan.Statement) bool { return s.View == name || s.Client.Index == name })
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
	case strings.HasSuffix(name[len(name)-1].Name, "__dbt_tmp"):
		return x.errorAt(at, sqlstate.Unsupported, "dbt must replace a model in place, since renaming would build it "+
			"again at each run: add the macros that sabot init --dbt writes to the project")
	case isTable || (created != nil && !created.Materialized):
		return x.errorAt(at, sqlstate.Unsupported, "in job %s, a client can create only materialized views: write "+
			"CREATE MATERIALIZED VIEW", schema)
	case created == nil:
		return nil
	}
	return parser.Walk(created, func(node parser.Statement, _ int) error {
		if p, ok := node.(*parser.Parameter); ok {
			return x.errorAt(p, sqlstate.Unsupported, "a materialized view cannot have parameters")
		}
		if l, ok := node.(*parser.Literal); ok && x.Settings.Style().DayFirst {
			if reason := binder.CheckDayFirst(l); reason != "" {
				return x.errorAt(l, sqlstate.Unsupported, "%s; or RESET datestyle", reason)
			}
		}
		return nil
	})
}

// followedViews returns plan.Client.Follows for the statement: the views of other jobs that it names, and that the
// session may read. The job refuses any other.
func (x *execution) followedViews(ctx context.Context, job storedJob) (follows string, _ error) {
	if x.db.opt.Job != "" {
		return "", nil
	}
	for _, table := range parser.NodesOf[*parser.TableRef](x.Tree) {
		name := table.Name
		if len(name) < 2 {
			continue
		}
		other, view := name[len(name)-2].Normalized(), name[len(name)-1].Normalized()
		isOwn := other == job.manifest.Job || other == "public" || isMirrored(job.plan, other, view)
		if isOwn || !x.grants.Allows(other, view) {
			continue
		}
		if _, exists, err := x.jobs.Views(ctx, other); err != nil {
			return "", err
		} else if exists {
			follows = plan.WithFollowed(follows, other, view)
		}
	}
	return follows, nil
}

// isMirrored reports whether a job takes a schema for one of its mirrors, or a name for a table of one.
func isMirrored(p *plan.Plan, schema, table string) bool {
	for _, m := range p.Mirrors {
		isNamed := func(t plan.MirrorTable) bool { return t.Schema == schema && t.Table == table && t.Active() }
		if m.Name == schema || slices.ContainsFunc(m.Tables, isNamed) {
			return true
		}
	}
	return false
}

// createSchema accepts the schemas that exist, because dbt begins with this statement.
func (x *execution) createSchema(ctx context.Context, c *parser.CreateSchema) error {
	name := c.Name.Normalized()
	_, exists, err := x.jobs.Views(ctx, name)
	switch {
	case err != nil:
		return err
	case !exists && name != "public":
		return x.errorAt(&c.Name, sqlstate.Unsupported, "each schema is a job, and there is no job %q: start one with "+
			"sabot run, or use the name of a job as the schema", name)
	case !c.IfNotExists:
		return x.errorAt(&c.Name, sqlstate.DuplicateSchema, "the schema %q already exists", name)
	}
	return nil
}
