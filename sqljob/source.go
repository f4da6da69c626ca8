package sqljob

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// source is the text of some statements.
type source struct {
	file, text string
	zone       string // from SET TIME ZONE, for all of them; empty: UTC
	hasZone    bool   // the script or the connection has chosen zone

	defaults declared.ViewOptions // from SET, also for INSERT statements
	ttls     []ttlSetting
	fakes    declared.Fakes // nil except in a test

	secrets map[*parser.Literal]string // the name of a secret that parse has put into a string

	client plan.Statement // the whole text, if a client has sent it
	copies *copiedView    // nil unless the text selects a view for its mirror
}

func (s *source) place(offset int) string {
	line, column := parser.Position(s.text, offset)
	return fmt.Sprintf("%s:%d:%d", s.file, line, column)
}

// problems receives the errors of a job: the job itself, or a compilation of it.
type problems interface {
	Problem(location string, err error)
}

// report adds an error to a job. The offset applies unless the error has a position.
func (s *source) report(job problems, offset int, err error) {
	if c, ok := job.(*compiler); ok && s.isUntrusted() {
		c.Reject(s.clientError(offset, err))
		return
	}
	at, message := parser.Error{Source: s.text, Offset: offset}, err.Error()
	state := sqlstate.Of(err, "")
	if located, ok := errors.AsType[*parser.Error](err); ok {
		message, state = located.Message, located.State
		if located.Source != "" {
			at = *located
		}
	}
	place := (&source{file: s.file, text: at.Source}).place(at.Offset)
	job.Problem(place, &planner.ExcerptError{Err: state.Errorf("%s", message), Excerpt: at.Excerpt()})
}

// parse returns the statements, with their parameters replaced. A given value overrides the default from SET,
// which overrides the environment.
func (s *source) parse(given map[string]string) ([]parser.Statement, error) {
	statements, err := parser.ParseScript(s.text)
	if err != nil {
		return nil, err
	}
	defaults, unused := map[string]string{}, maps.Clone(given)
	for _, statement := range statements {
		if set, ok := statement.(*parser.Set); ok && strings.HasPrefix(set.Name, "params.") {
			name := strings.TrimPrefix(set.Name, "params.")
			defaults[name] = strings.Join(set.Values, ",")
			maps.DeleteFunc(unused, func(given, _ string) bool { return strings.EqualFold(given, name) })
		}
	}
	isPublic := map[string]bool{}
	lookup := func(name string) (string, bool) {
		if value, ok := given[name]; ok {
			delete(unused, name)
			secret.NoteParameter(name, value)
			isPublic[name] = !secret.IsSecretParameter(name, value)
			return value, true
		}
		if value, ok := defaults[strings.ToLower(name)]; ok {
			secret.NoteParameter(name, value)
			isPublic[name] = !secret.IsSecretParameter(name, value)
			return value, true
		}
		value, ok := secret.LookupEnv(name)
		if !ok && s.fakes != nil { // a test needs neither addresses nor credentials
			return "${" + name + "}", true
		}
		return value, ok
	}
	variables := map[*parser.Literal][]string{}
	for _, statement := range statements {
		for _, l := range parser.NodesOf[*parser.Literal](statement) {
			variables[l] = declared.Variables(l.Text)
		}
		if err := declared.Substitute(s.text, statement, lookup); err != nil {
			return statements, err // they still name the job, for commands such as sabot stop
		}
	}
	s.secrets = map[*parser.Literal]string{}
	for l, names := range variables {
		for _, name := range names {
			if !isPublic[name] {
				s.secrets[l] = name
			}
		}
	}
	if len(unused) > 0 { // a misspelled name would silently leave the default in effect
		name := slices.Min(slices.Collect(maps.Keys(unused)))
		return nil, fmt.Errorf("the job has no parameter %q: use ${%[1]s} in a string, or omit it", name)
	}
	return statements, nil
}
