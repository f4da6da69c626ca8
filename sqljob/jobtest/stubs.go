package jobtest

import (
	"strings"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/slt"
)

// withStubs returns the text of a job in which the functions that a test creates replace all those
// of the same names. It also returns these names.
func withStubs(text string, records []*slt.Record) (_ string, replaced map[string]bool) {
	stubs := map[string][]string{}
	for _, r := range records {
		for _, f := range functionsOf(r.SQL) {
			stubs[f.Name.Normalized()] = append(stubs[f.Name.Normalized()], f.In(r.SQL))
		}
	}
	replaced = map[string]bool{}
	var b strings.Builder
	copied := 0
	for _, f := range functionsOf(text) {
		name := f.Name.Normalized()
		if stubs[name] == nil {
			continue
		}
		stub := ""
		if !replaced[name] { // otherwise it is an overload
			stub = strings.Join(stubs[name], "; ")
		}
		// Unless the stub is longer, the following statements keep their line numbers.
		padding := max(0, strings.Count(f.In(text), "\n")-strings.Count(stub, "\n"))
		b.WriteString(text[copied:f.Start] + stub + strings.Repeat("\n", padding))
		copied = f.End
		replaced[name] = true
	}
	return b.String() + text[copied:], replaced
}

func functionsOf(text string) (functions []*parser.CreateFunction) {
	statements, _ := parser.ParseScript(text) // the error is reported when the text runs
	for _, s := range statements {
		if f, ok := s.(*parser.CreateFunction); ok {
			functions = append(functions, f)
		}
	}
	return functions
}
