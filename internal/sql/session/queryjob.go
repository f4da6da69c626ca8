package session

import (
	"context"
	"errors"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/view"
)

// QueryJob is the view.QueryFunc behind the query tab of the web page. A Go job enables that tab
// with run.Queries.
func QueryJob(ctx context.Context, q view.Query) (view.Answer, error) {
	return QueryWithMirrors(ctx, q, nil)
}

// QueryWithMirrors is like QueryJob, but may read the databases of the job's mirrors; see Options.Mirrors.
func QueryWithMirrors(ctx context.Context, q view.Query, mirrors []*mirror.Mirror) (view.Answer, error) {
	db := Open(Options{Bucket: q.Bucket, Job: q.Job, DefaultJob: q.Job, Mirrors: mirrors, Memory: q.Memory})
	defer db.Close()
	session := db.ClientSession()
	// The page shows views without their schemas, and a table in public may have the same name.
	if err := session.Settings.Set("search_path", q.Job, "public"); err != nil {
		return view.Answer{}, err
	}
	statements, err := session.Parse(ctx, "query", q.Text)
	if err != nil {
		return view.Answer{}, base.WithKind(base.Invalid, err)
	}
	if q.Edit {
		return editFromPage(ctx, session, statements)
	}
	if !isReadOnly(statements) {
		return view.Answer{}, base.WithKind(base.Invalid, errors.New(
			"only a single query, such as SELECT, is allowed here; SET and REFRESH MATERIALIZED VIEW may precede it"))
	}
	out := &answerOutput{limits: q}
	session.Warn = func(message string) { out.Warnings = append(out.Warnings, message) }
	for i := 0; i < len(statements) && err == nil; i++ {
		err = session.Exec(ctx, statements[i], out)
	}
	if out.More {
		return out.Answer, nil
	}
	return out.Answer, classifyForPage(err)
}

// editFromPage runs statements that change the job as one transaction.
func editFromPage(ctx context.Context, session *Session, statements []Statement) (view.Answer, error) {
	errNoEdit := base.WithKind(base.Invalid, errors.New("only statements that create, rename or drop schemas, "+
		"views, indexes and comments are allowed here, and the job needs SET client_views = true"))
	out := &answerOutput{}
	session.Warn = func(message string) { out.Warnings = append(out.Warnings, message) }
	session.IsRemote = true // a build may outlast the request
	session.DeferEdits(Edits{})
	defer session.DiscardEdits()
	for _, st := range statements {
		_, isSetting := st.Tree.(*parser.Set)
		if name, _ := targetOf(st.Tree); name == nil && !isSetting {
			return out.Answer, errNoEdit
		}
		if err := session.Exec(ctx, st, out); err != nil {
			return out.Answer, classifyForPage(err)
		}
	}
	if session.DeferredEdits().pending == nil {
		return out.Answer, errNoEdit
	}
	err := session.CommitEdits(ctx, statements[0])
	return out.Answer, classifyForPage(err)
}

// classifyForPage marks the errors for which the statement is to blame.
func classifyForPage(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && e.State != sqlstate.SystemError && e.State != sqlstate.InternalError {
		return base.WithKind(base.Invalid, err)
	}
	return err
}

// isReadOnly reports whether a script consists of settings and refreshes, and at most one query at its end.
func isReadOnly(statements []Statement) bool {
	for i, st := range statements {
		switch st.Tree.(type) {
		case *parser.Set, *parser.Refresh: // these have no result
		case *parser.Query:
			return i == len(statements)-1
		default:
			return false
		}
	}
	return len(statements) > 0
}

// answerOutput collects a result up to the limits of its query.
type answerOutput struct {
	view.Answer
	limits view.Query
	bytes  int
}

func (a *answerOutput) Begin(columns []Column) error {
	for _, c := range columns {
		a.Columns = append(a.Columns, arrow.Field{Name: c.Name, Type: c.Type})
	}
	return nil
}

func (a *answerOutput) Rows(rows arrow.RecordBatch) error {
	for i := range int(rows.NumRows()) {
		if a.More = len(a.Answer.Rows) >= a.limits.Rows || a.bytes > a.limits.Bytes; a.More {
			return errEnough
		}
		row := make([]string, rows.NumCols())
		for c := range row {
			row[c] = view.ResultText(rows.Column(c), i)
			a.bytes += len(row[c])
		}
		a.Answer.Rows = append(a.Answer.Rows, row)
	}
	return nil
}

func (*answerOutput) End(string) error { return nil }
