package systems

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// jobFileEdits lets TestRandomEdits edit a YAML job. Postgres still answers the queries in SQL.
var jobFileEdits = editLanguage{name: "yaml", shortTrial: 3, write: writeJobFile}

// operatorsOf translates each query of TestRandomEdits. The operator OUT has the rows, and stands
// for the name of the result. The versions of a result share the names of operators, so that edits
// meet earlier state.
var operatorsOf = map[string]string{
	editable["totals"][0]: `
  OUT: {from: orders, key_by: [k], aggregate: {s: sum(v)}}`,
	editable["totals"][1]: `
  OUT: {from: orders, filter: v > 2 and k < 5, key_by: [k], aggregate: {s: sum(v)}}`,
	editable["totals"][2]: `
  OUT: {from: orders, filter: k < 5 and v > 2, key_by: [k], aggregate: {s: sum(v)}}`,
	editable["totals"][3]: `
  OUT: {from: orders, key_by: [k], aggregate: {s: max(cast(w as int64))}}`,
	editable["totals"][4]: `
  OUT_join: {join: [orders, kinds], on: {k: id}, where: weight > 1, select: {k: orders.k}}
  OUT: {from: OUT_join, key_by: [k], aggregate: {s: count()}}`,

	editable["best"][1]: `
  OUT_rows: {from: totals_rows, add: {one: 1}}
  OUT_mean: {from: OUT_rows, key_by: [one], aggregate: {total: sum(s), groups: count()}}
  OUT: {join: [OUT_rows, OUT_mean], on: one, where: s * groups > total, select: {k: k, s: s}}`,
	editable["best"][2]: `
  OUT: {from: totals_rows, aggregate: {sum: sum(s), count: count()}}`,
	editable["best"][3]: `
  OUT: {join: [history_rows, kinds], type: left, on: {k: id}, select: {k: k, n: n, size: size}}`,
	editable["best"][4]: `
  OUT_top: {from: orders, select: [id, v], top: {n: 3, by: [v desc, id]}}
  OUT: {from: OUT_top, select: [id, v]}`,

	editable["pairs"][0]: pairsSums + `
  OUT: {from: OUT_sums, select: {a: cast(k as int64), b: s}}`,
	editable["pairs"][1]: pairsSums + `
  OUT: {from: OUT_sums, select: {b: cast(k as int64), a: s}}`,
	editable["pairs"][2]: pairsSums + `
  OUT: {from: OUT_sums, select: {b: s, a: cast(k as int64)}}`,
	editable["pairs"][3]: pairsSums + `
  OUT: {from: OUT_sums, select: {a: cast(k as int64), c: s}}`,
	editable["pairs"][4]: `
  OUT: {from: totals_rows, select: {a: s, b: cast(k as int64)}}`,
	editable["pairs"][5]: `
  OUT: {from: orders, filter: id < 100, select: {a: cast(k as int64), b: cast(w as int64)}}`,

	editable["joined"][0]: `
  OUT: {join: {o: orders, d: kinds}, on: {k: id}, where: o.id < 50, select: {id: o.id, size: size}}`,
	editable["joined"][1]: `
  OUT_a: {join: [orders, kinds], type: left, on: {k: id}, select: {weight: weight, v: v}}
  OUT: {from: OUT_a, key_by: [weight], aggregate: {s: sum(v)}}`,
	editable["joined"][2]: `
  OUT_kinds: {from: kinds, filter: id < 9, select: [id]}
  OUT_orders: {from: orders, filter: v > 9, select: [k]}
  OUT: {join: [OUT_kinds, OUT_orders], type: anti, on: {id: k}}`,
	editable["joined"][3]: `
  OUT_a: {join: [orders, kinds], on: {k: id}, select: {a: weight, v: v, w: w}}
  OUT_b: {join: [OUT_a, kinds], type: left, on: {v: id}, select: {a: a, b: weight, w: w}}
  OUT_c: {join: [OUT_b, kinds], type: left, on: {w: id}, select: {weight: a, x: b * weight}}
  OUT: {from: OUT_c, key_by: [weight, x], aggregate: {n: count()}}`,

	editable["sink"][1]: `
  OUT: {from: totals_rows, select: {k: cast(k as int64), s: s}}`,
	editable["sink"][2]: `
  OUT: {from: totals_rows, filter: s % 2 = 0, select: {k: cast(k as int64), s: s}}`,
	editable["sink"][3]: `
  OUT: {from: orders, filter: v > 3, select: {k: cast(id as int64), s: cast(v as int64)}}`,
	editable["sink"][4]: `
  OUT: {from: orders, select: {k: cast(id as int64), s: cast(w as int64)}}`,
	editable["sink"][5]: `
  OUT: {from: history_rows, key_by: {k: cast(k as int64)}, aggregate: {s: sum(n)}}`,

	weights: `
  OUT_join: {join: [orders, kinds], on: {k: id}, select: {weight: weight, v: v}}
  OUT: {from: OUT_join, key_by: [weight], aggregate: {n: count(distinct v)}}`,
	star: `
  OUT_small: {from: kinds, filter: size < 9}
  OUT_a: {join: {o: orders, d: OUT_small}, type: left, on: {w: id}, select: {o_id: o.id, v: v, a: weight}}
  OUT_b: {join: [OUT_a, kinds], type: left, on: {v: id}, select: {o_id: o_id, ab: a + weight}}
  OUT_c: {join: [OUT_b, kinds], on: {o_id: id}, select: {o_id: o_id, x: ab + weight}}
  OUT: {from: OUT_c, key_by: [x], aggregate: {s: sum(o_id)}}`,
	history: `
  OUT: {from: events, filter: k >= 0, key_by: [k], aggregate: {n: count()}}`,
	lastWrite: `
  OUT: {from: writes, aggregate: {max: max(id)}}`,
}

const pairsSums = `
  OUT_sums: {from: orders, key_by: [k], aggregate: {s: sum(v)}}`

func writeJobFile(versions map[string]string, folder string) string {
	var text strings.Builder
	text.WriteString("job: meters\nparams: {PGURL: ''}\nsources:\n")
	for _, table := range []string{"orders", "kinds", "writes"} {
		readsTable := func(query string) bool { return strings.Contains(operatorsOf[query], table) }
		if !slices.ContainsFunc(slices.Collect(maps.Values(versions)), readsTable) { // a YAML job rejects unused sources
			continue
		}
		fmt.Fprintf(&text, "  %s: {postgres: {url: '${PGURL}', table: %[1]s, create: true}}\n", table)
	}
	fmt.Fprintf(&text, "  events: {file: {url: '%s/*.csv', columns: {k: int32}, watch: 50ms}}\noperators:", folder)

	// An operator must follow its inputs, and other results read these two.
	names := []string{"history", "totals"}
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if versions[name] != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		operators := strings.ReplaceAll(operatorsOf[versions[name]], "OUT:", name+"_rows:")
		text.WriteString(strings.ReplaceAll(operators, "OUT_", name+"_step_"))
	}

	text.WriteString("\nviews:\n")
	for _, name := range names {
		switch name {
		case "sink":
			// It is not a view.
		case "pairs":
			text.WriteString("  pairs: {from: pairs_rows, history: 1h}\n")
		default:
			fmt.Fprintf(&text, "  %s: {from: %[1]s_rows}\n", name)
		}
	}
	if versions["sink"] != "" {
		text.WriteString("sinks:\n")
		text.WriteString("  sink: {from: sink_rows, postgres: {url: '${PGURL}', table: sink, key: [k], create: true}}\n")
	}
	return text.String()
}
