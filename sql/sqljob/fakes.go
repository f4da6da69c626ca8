package sqljob

import (
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/internal/declared"
	"github.com/sabot-stream/sabot/sql/parser"
)

// ParseWithFakes is like Parse, but replaces all connectors, and leaves undefined variables as they
// are. It also returns a copy of the statements. It is intended for package jobtest.
func ParseWithFakes(file, text string, params map[string]string,
	fakes declared.Fakes) (*sabot.Job, []parser.Statement) {
	src := &source{file: file, text: text, fakes: fakes}
	statements, _ := src.parse(params) // the job reports the error
	return parseJob(src, params), statements
}

// sourceOf decodes the source of the table to which a reference leads.
func (s *Script) sourceOf(t *declared.Table, r reference) (*declared.Source, error) {
	source, err := t.Source()
	if err != nil || s.fakes == nil || t.Fakes != nil {
		return source, err
	}
	name := r.Job + "." + r.View
	if i := slices.IndexFunc(s.files, func(url string) bool { return algebra.Hash(url) == r.File }); i >= 0 {
		name = s.files[i]
	}
	source.Input = s.fakes.Undeclared(name, source.Input)
	return source, nil
}
