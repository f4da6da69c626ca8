package namespace_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestResolve(t *testing.T) {
	view := func(schema, name string) plan.Statement {
		key := namespace.Key(schema, name)
		return plan.Statement{View: key, Query: "q", Client: plan.Client{Request: "r", In: schema, View: key}}
	}
	mirror := func(name string, tables ...string) plan.Mirror {
		m := plan.Mirror{Name: name}
		for _, table := range tables {
			schema, table, _ := strings.Cut(table, ".")
			m.Tables = append(m.Tables, plan.MirrorTable{Schema: schema, Table: table})
		}
		return m
	}
	copied := mirror("lake", "public.carts", "public.events", "public.orders", "sales.events")
	for i := range copied.Tables {
		copied.Tables[i].Sink = "sink"
	}
	c := namespace.Of(&plan.Plan{
		Job: "shop",
		Script: plan.Script{{View: "total"}, {View: "paid"},
			view("public", "r"), view("app", "hidden"), view("", "own")},
		Mirrors: []plan.Mirror{
			mirror("pg", "app.hidden", "app.items", "app.orders", "public.Users", "public.orders", "x.both",
				"public.paid"),
			mirror("my", "x.both", "x.carts"),
			copied,
		},
	}, nil)
	for name, want := range map[string]string{
		"orders":              "pg public orders",
		"app.orders":          "pg app orders",
		"anything.app.orders": "pg app orders",
		"shop.orders":         "pg public orders",
		"users":               "pg public Users",
		"items":               "",
		"shop.items":          "",
		"carts":               "my x carts",
		"app.hidden":          "app.hidden",
		"total":               "total",
		"public.total":        "total",
		"paid":                "paid",
		"public.paid":         "pg public paid",
		"shop.r":              "r",
		"public.own":          "",
		"events":              "lake public events",
		"sales.events":        "lake sales events",
		"public.orders":       "pg public orders",
		"lake.public.orders":  "lake public orders",
		"my.x.both":           "my x both",
		"x.both":              "several mirrors have a table x.both: write pg.x.both or my.x.both",
	} {
		var parts []plan.Identifier
		for part := range strings.SplitSeq(name, ".") {
			parts = append(parts, plan.Identifier{Name: part})
		}
		got := ""
		if r, err := c.Resolve(namespace.Scope{Path: []string{"public"}}, parts); err != nil {
			got = err.Error()
		} else if r != nil {
			got = strings.TrimSpace(r.Target.Mirror + " " + r.Target.Schema + " " + r.Target.Name)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
