package mirror

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

var (
	// A part that begins with a digit might look like the suffix of a twin.
	plainPart  = regexp.MustCompile(`^[a-zA-Z_]\w*$`)
	notInNames = regexp.MustCompile(`[^\w.]`)
)

// maxPlainName leaves room for suffixes within the limit on the names of operators.
const maxPlainName = 48

// sourceName returns the name of a table's source. It is mirror.schema.table unless operators cannot be named so.
func sourceName(mirror string, t connectors.TableName) string {
	name := mirror + "." + t.String()
	if len(name) <= maxPlainName && plainPart.MatchString(t.Schema) && plainPart.MatchString(t.Table) {
		return name
	}
	sum := uint32(xxh3.HashString(mirror + "\x00" + t.Schema + "\x00" + t.Table))
	return fmt.Sprintf("%.39s-%08x", notInNames.ReplaceAllString(name, "_"), sum)
}

// ErrNoTable is wrapped by Find if no table has the name.
var ErrNoTable = errors.New("no table")

// Find returns the table of a mirror that a name means. Without a schema, it prefers public, and otherwise
// needs a unique name. An exact match beats one that differs in case.
func Find(m plan.Mirror, schema, table string) (plan.MirrorTable, error) {
	exact := func(a, b string) bool { return a == b }
	for _, equal := range []func(a, b string) bool{exact, strings.EqualFold} {
		var found []plan.MirrorTable
		for _, t := range m.Tables {
			if !equal(t.Table, table) || (schema != "" && !equal(t.Schema, schema)) {
				continue
			}
			if t.Schema == "public" && t.Table == table {
				return t, nil
			}
			found = append(found, t)
		}
		if len(found) == 1 {
			return found[0], nil
		}
		if len(found) > 1 {
			return plan.MirrorTable{}, fmt.Errorf("mirror %q has several tables %q: write %[1]s.%[3]s or %[1]s.%[4]s",
				m.Name, table, found[0].Name(), found[1].Name())
		}
	}
	var names []string
	for _, t := range m.Tables {
		names = append(names, t.Table)
	}
	return plan.MirrorTable{}, fmt.Errorf("mirror %q has %w %q%s", m.Name, ErrNoTable,
		strings.TrimPrefix(schema+"."+table, "."), base.DidYouMean(table, names))
}

// FindDotted is like Find for a name that follows the mirror's name on a command line, such as
// orders or public.orders. It also finds copied views, and prefers them to the tables that they fill.
func FindDotted(m plan.Mirror, name string) (plan.MirrorTable, error) {
	if view, err := findDotted(plan.Mirror{Name: m.Name, Tables: m.Views}, name); err == nil {
		return view, nil
	}
	return findDotted(m, name)
}

func findDotted(m plan.Mirror, name string) (plan.MirrorTable, error) {
	for _, t := range m.Tables {
		if t.Name() == name || t.Source == m.Name+"."+name {
			return t, nil
		}
	}
	if schema, table, qualified := strings.Cut(name, "."); qualified {
		return Find(m, schema, table)
	}
	return Find(m, "", name)
}
