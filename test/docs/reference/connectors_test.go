package reference

import (
	"fmt"
	"slices"
	"strings"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

var connectorsIntro = strings.ReplaceAll(`# Connector options

Every option of the sources, sinks and message formats. They go into the ´WITH´ clause of a
[SQL table](../write/sqljobs.md). In Go, the options are fields of the connector's ´Source´ and ´Sink´.

| type | values |
|---|---|
| duration | ´500ms´, ´90s´, ´1h30m´ or ´7d´ |
| list of strings | ´ARRAY['a', 'b']´, or a single value |
| mapping, options | one option for each entry, with its name after a dot, as in ´csv.comma = ';'´ |
| columns | a type for each name, as in ´partitions.dt = 'date'´; the table's column list sets ´columns´ |
| format | a [message format](#message-formats), as in ´format = 'json'´, or its options, as in ´format.csv.comma = ';'´ |
`, "´", "`")

func (c catalog) page() string {
	var b strings.Builder
	b.WriteString(generated + connectorsIntro)
	section(&b, "## Every source", "A table's `WATERMARK` sets the column and the delay of `event_time`. "+
		"The options below [`then`](../connectors/files.md#backfill-from-files-then-go-live) "+
		"describe the input that follows.",
		option{options: c.everySource})
	b.WriteString("\nA source also takes [`id_column` and `id_retention`](../connectors/python.md#queues), which drop repeated rows.\n")
	section(&b, "## Every sink", "", option{options: c.everySink})
	section(&b, "## Every mirror", "These options go into the `WITH` clause of "+
		"[`CREATE MIRROR`](../write/mirrors.md). `FROM` is a database, and `TO` is one of these sinks, without `key`: "+
		strings.Join(c.mirroring, ", ")+".", option{options: c.everyMirror})
	section(&b, "## Tables of a mirror", "[These options](../write/mirrors.md#keep-deleted-rows) go "+
		"into the `WITH` clause of `CREATE MIRROR`, or of its `FOR TABLES`.", option{options: c.mirrorChanges})

	type titled struct {
		title, note string
		option
	}
	var all []titled
	for _, o := range c.sources {
		all = append(all, titled{o.name + " source", "", o})
	}
	for _, o := range c.databases {
		all = append(all, titled{o.name + " database", "The source of a mirror.", o})
	}
	for _, o := range c.sinks {
		all = append(all, titled{o.name + " sink", "", o})
	}
	slices.SortStableFunc(all, func(a, b titled) int { return strings.Compare(a.name, b.name) })
	for _, o := range all {
		section(&b, "## "+o.title, o.note, o.option)
	}

	b.WriteString("\n## Message formats\n\n[Formats of messages](../connectors/formats.md) explains them.\n")
	for _, o := range c.formats {
		section(&b, "### "+o.name, "", o)
	}
	return b.String()
}

func section(b *strings.Builder, heading, note string, o option) {
	fmt.Fprintf(b, "\n%s\n\n", heading)
	if note = strings.TrimSpace(note + o.shorthandNote()); note != "" {
		b.WriteString(note + "\n\n")
	}
	if len(o.options) == 0 {
		b.WriteString("No options.\n")
		return
	}
	b.WriteString("| option | type | meaning |\n|---|---|---|\n")
	rows(b, "", o.options)
}

func rows(b *strings.Builder, prefix string, options []option) {
	for _, o := range options {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", prefix+o.name, o.typeText(),
			strings.ReplaceAll(o.meaning+o.shorthandNote(), "|", `\|`))
		rows(b, prefix+o.name+".", o.options)
	}
}

func (o option) shorthandNote() string {
	if o.shorthand == "" {
		return ""
	}
	return " A single value sets `" + o.shorthand + "`."
}

func (o option) typeText() string {
	if len(o.words) > 0 {
		return "`" + o.words[0] + "` (default), `" + strings.Join(o.words[1:], "`, `") + "`"
	}
	if len(o.examples) > 0 {
		return "`" + strings.Join(o.examples, "`, `") + "`"
	}
	var forms []string
	for _, k := range o.kinds {
		forms = append(forms, string(k))
	}
	if len(o.options) > 0 {
		forms = append(forms, "options")
	}
	return strings.Join(forms, " or ")
}
