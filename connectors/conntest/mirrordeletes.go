package conntest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

var softDeletes = connectors.MirrorChanges{SoftDeleteColumn: "gone", ChangeTimeColumn: "at"}

// onDays expands @N to a time on that day of a month.
func onDays(steps ...migrationStep) []migrationStep {
	var pairs []string
	for day := range 10 {
		pairs = append(pairs, fmt.Sprint("@", day), fmt.Sprintf("2024-02-%02dT00:00:00Z", day))
	}
	expand := strings.NewReplacer(pairs...).Replace
	for i, s := range steps {
		steps[i].changes, steps[i].want = expand(s.changes), expand(s.want)
	}
	return steps
}

// keptHistories are the migrations of tables whose destinations keep deleted rows.
var keptHistories = []struct {
	migration
	changes connectors.MirrorChanges
}{
	{migration{"soft deletes", onDays(
		migrationStep{
			columns: "gone bool; at timestamptz; id int32; a string; n int32; secret string", key: "id",
			changes: "truncate true @1, insert false @1 1 x 1 s, insert false @1 2 y 2 s, insert false @1 3 z 3 s, " +
				"delete true @2 3",
			want: "false @1 1 x 1 s, false @1 2 y 2 s, true @2 3 z 3 s",
		},
		migrationStep{ // a copy that lacks a row, and has wider, retyped and excluded columns
			columns: "gone bool; at timestamptz; id int32; a date; n int64",
			changes: "truncate true @3, insert false @3 1 2024-02-29 5000000000",
			read:    "gone bool; at timestamptz; id int32; a date; n int64; secret string",
			want:    "false @3 1 2024-02-29 5000000000 ~, true @3 2 ~ 2 ~, true @2 3 ~ 3 ~",
		},
		migrationStep{
			changes: "insert false @4 3 ~ 7, delete true @4 2, delete true @4 9",
			want:    "false @3 1 2024-02-29 5000000000, true @3 2 ~ 2, false @4 3 ~ 7",
		},
		migrationStep{ // the earlier rows mean nothing under another key
			key:     "n",
			changes: "truncate true @5, insert false @5 1 ~ 1, truncate true @6, insert false @7 2 ~ 2",
			want:    "true @6 1 ~ 1, false @7 2 ~ 2",
		},
	)}, softDeletes},
	{migration{"soft deletes without a key", []migrationStep{
		{
			columns: "gone bool; _row_id int64; a string", key: connectors.RowID,
			changes: "truncate true, insert false 1 x, insert false 2 y", want: "false 1 x, false 2 y",
		},
		{changes: "delete true 1", want: "true 1 x, false 2 y"},
		{changes: "delete true 2, truncate true, insert false 3 y", want: "false 3 y"},
	}}, connectors.MirrorChanges{SoftDeleteColumn: "gone"}},
	{migration{"inserts only", []migrationStep{
		{columns: "id int32; a string", key: "id", changes: "truncate, insert 1 x, insert 2 y", want: "1 x, 2 y"},
		{changes: "insert 3 z, truncate, insert 2 w", want: "1 x, 2 w, 3 z"},
		{columns: "id int32", changes: "truncate, insert 4", read: "id int32; a string", want: "1 ~, 2 ~, 3 ~, 4 ~"},
	}}, connectors.MirrorChanges{InsertsOnly: true}},
}

// mirrorRandomDeletes compares random outputs with a model. Only a new run removes the deleted rows.
func mirrorRandomDeletes(t *testing.T, d MirrorDestination) {
	columns := parseColumns("gone bool; at timestamptz; id int32; n int32")
	m := newMirroredTable(t, d, "random", "id")
	m.target.Changes = softDeletes
	m.mustCheck(changesOf(t, columns, nil).Schema())
	r, model := rand.New(rand.NewPCG(1, 2)), map[string][]string{}
	for output := range 12 {
		var changes [][]string
		at := fmt.Sprintf("2024-02-%02dT00:00:00Z", 1+output)
		remove := func(id string) {
			if row := model[id]; row != nil && row[0] == "false" {
				model[id] = []string{"true", at, id, row[3]}
			}
		}
		for range 1 + r.IntN(12) {
			id := strconv.Itoa(r.IntN(8))
			switch kind := r.IntN(20); {
			case kind == 0:
				changes = append(changes, []string{connectors.OpTruncate, "true", at})
				for id := range model {
					remove(id)
				}
			case kind < 9:
				changes = append(changes, []string{connectors.OpDelete, "true", at, id})
				remove(id)
			default:
				model[id] = []string{"false", at, id, strconv.Itoa(r.IntN(1000))}
				changes = append(changes, append([]string{connectors.OpUpdate}, model[id]...))
			}
		}
		m.mustPublish(changesOf(t, columns, changes))
		m.expect(columns, slices.Collect(maps.Values(model)))
	}
	fresh := newMirroredTable(t, d, "random", "id")
	fresh.target.Changes, fresh.id.Run = softDeletes, "r2x"
	fresh.mustPublish(changesOf(t, columns, parseRows("truncate true 2024-03-01T00:00:00Z")))
	fresh.expect(columns, nil)
}
