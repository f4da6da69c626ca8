package reference

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
)

var (
	identifier = regexp.MustCompile(`^\w+$`)
	call       = regexp.MustCompile("`((\\w+)\\([^`]*\\))`")
	notInSlug  = regexp.MustCompile(`[^\w -]`)
)

// syntaxOnly lists the entries of the kernel's tables that implement operators and constructors.
var syntaxOnly = []string{"in", "between", "field", "subscript", "slice", "array", "any", "all", "variadic"}

func (s *source) functionsPage() string {
	const binder = "internal/sql/binder"
	var aggregates, windows []string
	for _, name := range aggfunc.Names() {
		if f, _ := aggfunc.Lookup(name); f.IsWindow() {
			windows = append(windows, name)
		} else {
			aggregates = append(aggregates, name)
		}
	}
	sets := slices.DeleteFunc(kernel.Functions(), func(name string) bool { return !kernel.TraitsOf(name).ReturnsSet })

	var b strings.Builder
	b.WriteString(generated + "# Function index\n\nAll functions by name. " +
		"The linked pages explain them, with examples.\n")
	b.WriteString("\n## Scalar functions\n\nThey work in SQL, and with `sabot.Call` in Go.\n" +
		"SQL adds [functions of the clock, and Flink's spellings](../write/sqlstreams.md).\n\n")
	s.scalarTable(&b)
	b.WriteString("\n## Aggregate functions\n\nSee [aggregates](../write/aggregates.md) and [SQL](sql.md).\n\n")
	bullets(&b, aggregates)
	b.WriteString("\n## Window functions\n\nAggregates work over a frame too. " +
		"See [window functions](../write/aggregates.md#window-functions).\n\n")
	bullets(&b, windows)
	b.WriteString("\n## Set-returning functions\n\nIn [SQL](sql.md), they return rows " +
		"in the select list or in `FROM`. In Go, apply `Stream.Unnest` to a list instead.\n\n")
	bullets(&b, append(sets, "unnest", "regexp_matches"))
	b.WriteString("\n## Time windows\n\nIn `FROM`, they [assign rows to windows](../write/sqlstreams.md).\n\n")
	bullets(&b, s.keys(binder, "timeWindows"))
	return b.String()
}

// scalarTable lists each function with its first mention in docs/reference/expressions.md. The page's tables
// also supply the functions that the parser expands, such as coalesce.
func (s *source) scalarTable(b *strings.Builder) {
	inTables, elsewhere := map[string]string{}, map[string]string{}
	topic := "[expressions](expressions.md)"
	for line := range strings.Lines(read(s.t, "../../../docs/reference/expressions.md")) {
		if strings.HasPrefix(line, "##") {
			title := strings.TrimSpace(strings.TrimLeft(line, "#"))
			slug := strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
			topic = fmt.Sprintf("[%s](expressions.md#%s)", title, slug)
		}
		found := elsewhere
		if cells, ok := strings.CutPrefix(line, "| "); ok {
			found = inTables
			line, _, _ = strings.Cut(cells, " | ")
		}
		for _, m := range call.FindAllStringSubmatch(line, -1) {
			if found[m[2]] == "" {
				found[m[2]] = fmt.Sprintf("| `%s` | %s |\n", m[1], topic)
			}
		}
	}
	for _, name := range kernel.Functions() {
		if inTables[name] != "" || !identifier.MatchString(name) || slices.Contains(syntaxOnly, name) {
			continue
		}
		inTables[name] = elsewhere[name]
		if elsewhere[name] == "" {
			s.t.Errorf("docs/reference/expressions.md lacks %s", name)
		}
	}
	b.WriteString("| function | topic |\n|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(inTables)) {
		b.WriteString(inTables[name])
	}
}

func bullets(b *strings.Builder, names []string) {
	for _, name := range slices.Sorted(slices.Values(names)) {
		fmt.Fprintf(b, "- `%s`\n", name)
	}
}
