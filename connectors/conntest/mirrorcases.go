package conntest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// migration is a history of a source table.
type migration struct {
	name  string
	steps []migrationStep
}

// migrationStep is one output. By default, it keeps the previous step's columns and key.
type migrationStep struct {
	columns, key string
	changes      string
	read         string // the columns of want; defaults to the output's columns
	want         string
}

const someUUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"

var migrations = []migration{
	{"added and widened", []migrationStep{
		{
			columns: `id int32; n int32; d decimal(4, 2); s string; e enum("e": "new")`, key: "id",
			changes: "insert 1 1 1.25 a new, insert 2 2 2.50 b new, insert 3, update 1 7 1.25 a new, delete 3",
			want:    "1 7 1.25 a new, 2 2 2.50 b new",
		}, {
			columns: `id int64; n int64; d decimal(30, 2); s varchar; e enum("e": "new", "old"); more date`,
			changes: "update 2 5000000000 1234567890123456789012.50 b old 2024-02-29, insert 6000000000",
			want:    "1 7 1.25 a new ~, 2 5000000000 1234567890123456789012.50 b old 2024-02-29, 6000000000 ~ ~ ~ ~ ~",
		},
		{changes: "delete 6000000000, delete 2", want: "1 7 1.25 a new ~"},
		{ // an output without rows
			columns: `id int64; n int64; d decimal(30, 2); s varchar; e enum("e": "new", "old"); more date; last bool`,
			want:    "1 7 1.25 a new ~ ~",
		},
		{changes: "update 1 7 1.25 a new ~ true", want: "1 7 1.25 a new ~ true"},
	}},
	{"dropped and added again", []migrationStep{
		{
			columns: "id int32; a string; b int32", key: "id",
			changes: "insert 1 x 1, insert 2 y 2", want: "1 x 1, 2 y 2",
		},
		{
			columns: "id int32; b int32", changes: "insert 3 3",
			read: "id int32; a string; b int32", want: "1 x 1, 2 y 2, 3 ~ 3",
		},
		{changes: "truncate, insert 1 1, insert 2 2", read: "id int32; a string; b int32", want: "1 ~ 1, 2 ~ 2"},
		{
			columns: "id int32; b int32; a date",
			changes: "truncate, insert 1 1, insert 3 3 2024-02-29", want: "1 1 ~, 3 3 2024-02-29",
		},
		{columns: "id int32; B string", changes: "insert 4 z", want: "1 ~, 3 ~, 4 z"},
	}},
	{"retyped", []migrationStep{
		{
			columns: "id int64; a string; b int64; c decimal(9, 4); d timestamp; e int32", key: "id",
			changes: "truncate, insert 1 x 5000000000 1.2345 2024-02-29T01:02:03 1, insert 2",
			want:    "1 x 5000000000 1.2345 2024-02-29T01:02:03 1, 2 ~ ~ ~ ~ ~",
		}, {
			columns: "id string; a int32; b int16; c numeric; d timestamptz; e int32[]",
			changes: "truncate, insert one 1 2 0.123456789 2024-02-29T01:02:03Z [1]",
			want:    "one 1 2 0.123456789 2024-02-29T01:02:03Z [1]",
		},
		{changes: "update one 3, insert two", want: "one 3 ~ ~ ~ ~, two ~ ~ ~ ~ ~"},
		{
			columns: "id uuid; a bool",
			changes: "insert 00000000-0000-0000-0000-000000000001, truncate, insert " + someUUID + " true",
			want:    someUUID + " true",
		},
		{changes: "update " + someUUID + " false", want: someUUID + " false"},
	}},
	{"new key", []migrationStep{
		{columns: "id int32; a string", key: "id", changes: "insert 1 x, insert 2 x, insert 3", want: "1 x, 2 x, 3 ~"},
		{
			columns: "id int32; a string; b uint64", key: "a b",
			changes: "truncate, insert 1 x 1, insert 1 x 18446744073709551615, insert ~ y 1",
			want:    "1 x 1, 1 x 18446744073709551615, ~ y 1",
		},
		{changes: "delete ~ x 1, update 5 x 18446744073709551615", want: "5 x 18446744073709551615, ~ y 1"},
		{
			columns: "c citext; id int32", key: "c",
			changes: "truncate, insert ann 1, insert bob 2", want: "ann 1, bob 2",
		},
		{changes: "update ANN 3", read: "c citext; id int32; a string", want: "ANN 3 ~, bob 2 ~"},
	}},
}

// migrate publishes each step in a new process. The process before it lives on, and repeats its outputs.
func migrate(t *testing.T, d MirrorDestination, history migration, changes connectors.MirrorChanges) {
	m := newMirroredTable(t, d, history.name)
	m.target.Changes = changes
	var last migrationStep
	var zombies []func() error
	for i, step := range history.steps {
		step.columns, step.key = cmp.Or(step.columns, last.columns), cmp.Or(step.key, last.key)
		step.read = cmp.Or(step.read, step.columns)
		columns := parseColumns(step.columns)
		rows := changesOf(t, columns, parseRows(step.changes))
		m.target.Key = strings.Fields(step.key)
		if step.columns != last.columns {
			m.mustCheck(rows.Schema())
			if i > 0 && step.key != last.key { // without the truncation, the stored rows would have the wrong key
				m.mustFail(changesOf(t, columns, parseRows(step.changes)[1:]))
			}
			m.expect(parseColumns(cmp.Or(last.read, step.read)), parseRows(last.want))
		}
		err := m.judge(connectors.WantEmpty)
		if (i == 0 && err != nil) || (i > 0 && !errors.Is(err, connectors.ErrNotEmpty)) {
			t.Fatalf("before output %d, the verdict is %v", i+1, err)
		}
		m.restart()
		m.mustPublish(rows)
		zombie := *m
		zombies = append(zombies, func() error {
			defer zombie.close()
			return zombie.send(zombie.id, rows)
		})
		m.expect(parseColumns(step.read), parseRows(step.want))
		last = step
	}
	m.close()
	for i, repeat := range zombies {
		if err := repeat(); err != nil {
			t.Errorf("Publish of output %d again: %v", i+1, err)
		}
	}
	m.confirm(parseColumns(last.read), parseRows(last.want))
}

// mirrorTypes writes the samples of all types that a database can have, and some arrays.
func mirrorTypes(t *testing.T, d MirrorDestination) {
	columns, samples := parseColumns("id int32"), [][]string{nil}
	add := func(typ arrow.DataType, values ...string) {
		name := fmt.Sprint("c", len(columns), "_", strings.Map(keepLetters, types.Name(typ)))
		columns = append(columns, arrow.Field{Name: name[:min(len(name), 30)], Type: typ, Nullable: true})
		samples = append(samples, values)
	}
	for _, entry := range types.All() {
		if entry.Type.ID() == arrow.MAP || entry.Type.ID() == arrow.STRUCT {
			continue
		}
		values := slices.DeleteFunc(slices.Clone(entry.Samples), func(value string) bool {
			isRefused := d.Refuses != nil && d.Refuses(entry.Type, value)
			if isRefused {
				expectRefusal(t, d, entry.Type, value)
			}
			return isRefused
		})
		add(entry.Type, values...)
	}
	add(types.Named("numeric(50, 2)"), strings.Repeat("9", 48)+".99")
	add(types.ListOf(types.String), `["a,b","",null,"NULL"]`)
	add(types.ListOf(types.UUID), `["`+someUUID+`",null]`)
	add(types.ListOf(types.Numeric), `[1.5,0.001]`)
	add(types.Named(`enum("e": "a", "b")[]`), `["b","a"]`)

	var want, changes [][]string
	for i := range 1 + len(slices.MaxFunc(samples, func(a, b []string) int { return len(a) - len(b) })) {
		row := slices.Repeat([]string{nullText}, len(columns))
		for k, values := range samples {
			if i < len(values) {
				row[k] = values[i]
			}
		}
		row[0] = strconv.Itoa(i)
		want, changes = append(want, row), append(changes, append([]string{connectors.OpInsert}, row...))
	}
	rows := changesOf(t, columns, changes)
	m := newMirroredTable(t, d, "types", "id")
	m.mustCheck(rows.Schema())
	m.mustPublish(rows)
	m.mustPublish(rows) // no column may seem to have changed
	m.confirm(columns, want)

	// A soft delete keeps the values, which some sinks must read back.
	columns = append(columns, parseColumns("gone bool")...)
	var deletes [][]string
	for i := range want {
		changes[i], want[i] = append(changes[i], "false"), append(want[i], "true")
		deletes = append(deletes, []string{connectors.OpDelete, strconv.Itoa(i)})
	}
	m = newMirroredTable(t, d, "deleted types", "id")
	m.target.Changes.SoftDeleteColumn = "gone"
	m.mustCheck(changesOf(t, columns, nil).Schema())
	m.mustPublish(changesOf(t, columns, changes))
	m.mustPublish(changesOf(t, columns, deletes))
	m.confirm(columns, want)
}

func expectRefusal(t *testing.T, d MirrorDestination, typ arrow.DataType, value string) {
	columns := append(parseColumns("id int32"), arrow.Field{Name: "c", Type: typ, Nullable: true})
	rows := changesOf(t, columns, [][]string{{connectors.OpInsert, "1", nullText}, {connectors.OpInsert, "2", value}})
	refused, err := newMirroredTable(t, d, "refused", "id").sink().(connectors.Refuser).Refused(t.Context(), rows)
	if err != nil || len(refused) != 1 || refused[0].Row != 1 {
		t.Errorf("for the %s %q, Refused returns %+v and %v", types.Name(typ), value, refused, err)
	}
}

func keepLetters(r rune) rune {
	if r < 'a' || r > 'z' {
		return -1
	}
	return r
}

func textColumns(names ...string) (columns []arrow.Field) {
	for _, name := range names {
		columns = append(columns, arrow.Field{Name: name, Type: types.String, Nullable: true})
	}
	return columns
}

func mirrorColumnNames(t *testing.T, d MirrorDestination) {
	names := []string{"select", "1st", "CamelCase", "größe", "two words", "a.b", `it's "so"`, "100%s",
		strings.Repeat("x", 63)}
	columns := textColumns(names...)
	m := newMirroredTable(t, d, "names", "select", "1st")
	m.mustCheck(changesOf(t, columns[:2], nil).Schema())
	m.mustPublish(changesOf(t, columns[:2], parseRows("insert select 1st")))
	m.mustPublish(changesOf(t, columns, [][]string{append([]string{connectors.OpUpdate}, names...)}))
	m.confirm(columns, [][]string{names})

	for _, bad := range d.BadColumns {
		rows := changesOf(t, textColumns(append([]string{"id"}, bad...)...), nil)
		err := newMirroredTable(t, d, "bad names", "id").check(rows.Schema())
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "exclude") {
			t.Errorf("Inspect with the columns %q returns %v, want an error of kind Invalid with a remedy", bad, err)
		}
	}
}

// mirrorTableNames writes to many tables at once. Tables with different locations must not share rows.
func mirrorTableNames(t *testing.T, d MirrorDestination) {
	long := strings.Repeat("ü", 63)
	names := []string{"order", "Order", "1st", "größe", "grüße", "a_b", "a.b", "a b", long + "1", long + "2"}
	columns, mirror := textColumns("name"), d.Open()
	tables := map[string]*mirroredTable{}
	for _, name := range names {
		m := newMirroredTable(t, d, name, "name")
		m.mirror = mirror
		c := m.sink().Capabilities()
		if !c.Truncates || !slices.Equal(c.Key, m.target.Key) || sinkConflicts(m.sink()) != nil {
			t.Fatalf("the capabilities are %+v", c)
		}
		if tables[c.Location] == nil {
			tables[c.Location] = m
		}
	}
	if len(tables) < len(names)-3 { // case and punctuation may be lost
		t.Errorf("%d tables have only %d locations", len(names), len(tables))
	}
	var all sync.WaitGroup
	for _, m := range tables {
		rows := changesOf(t, columns, [][]string{{connectors.OpInsert, m.target.Name.Table}})
		all.Go(func() {
			err := m.check(rows.Schema())
			if err == nil {
				err = m.publish(rows)
			}
			if err != nil {
				t.Errorf("table %s: %v", m.target.Name, err)
			}
		})
	}
	all.Wait()
	for _, m := range tables {
		m.expect(columns, [][]string{{m.target.Name.Table}})
	}
}

func mirrorDropped(t *testing.T, d MirrorDestination) {
	columns := parseColumns("id int32")
	changes := func(text string) arrow.RecordBatch { return changesOf(t, columns, parseRows(text)) }
	m := newMirroredTable(t, d, "dropped", "id")
	m.mustCheck(changes("").Schema())
	m.expectLost(false)
	m.mustPublish(changes("insert 1"))
	m.restart()
	m.expectLost(false)
	d.Drop(t, m.location())
	m.expectLost(true)
	m.mustFail(changes("insert 2"))
	m.mustPublish(changes("truncate, insert 1, insert 2"))
	m.expectLost(false)
	m.restart()
	m.mustCheck(changes("").Schema())
	m.mustPublish(changes("insert 3"))
	m.expect(columns, parseRows("1, 2, 3"))

	// Another job creates the destination again.
	m.restart()
	d.Drop(t, m.location())
	other := newMirroredTable(t, d, "dropped", "id")
	other.id.Job, other.id.Run = "other", "r2x"
	other.mustCheck(changes("").Schema())
	other.mustPublish(changes("insert 9"))
	ours, theirs := m.judge(connectors.WantOtherWriter), other.judge(connectors.WantOtherWriter)
	if !errors.Is(ours, connectors.ErrOtherWriter) || theirs != nil {
		t.Errorf("the verdict on other writers is %v, and %v for the job that has written", ours, theirs)
	}
	m.expectLost(true)
	m.mustFail(changes("insert 4"))
	m.mustPublish(changes("truncate, insert 4"))
	m.mustPublish(changes("insert 5"))
	m.expect(columns, parseRows("4, 5"))
}

// mirrorFenced checks that a run cannot write after --fresh, even if it has not written before.
func mirrorFenced(t *testing.T, d MirrorDestination) {
	columns := parseColumns("id int32")
	changes := func(text string) arrow.RecordBatch { return changesOf(t, columns, parseRows(text)) }
	old, m := newMirroredTable(t, d, "fenced", "id"), newMirroredTable(t, d, "fenced", "id")
	m.id.Run = "r2x"
	old.mustCheck(changes("").Schema())
	m.mustCheck(changes("").Schema())
	for range 2 {
		if err := m.sink().(connectors.Fencer).Fence(t.Context(), old.id.Job, "", []string{old.id.Run}); err != nil {
			t.Fatalf("Fence: %v", err)
		}
	}
	m.mustPublish(changes("truncate, insert 1"))
	if err := old.publish(changes("truncate, insert 2")); sabot.KindOf(err) != sabot.Invalid {
		t.Errorf("Publish of the replaced run returns %v, want an error of kind Invalid", err)
	}
	m.expect(columns, parseRows("1"))
}
