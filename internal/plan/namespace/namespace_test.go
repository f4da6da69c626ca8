package namespace_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func mirrorOf(name string, tables ...string) plan.Mirror {
	m := plan.Mirror{Name: name}
	for _, table := range tables {
		schema, table, _ := strings.Cut(table, ".")
		m.Tables = append(m.Tables, plan.MirrorTable{Schema: schema, Table: table})
	}
	return m
}

func TestResolve(t *testing.T) {
	view := func(schema, name string) plan.Statement {
		key := namespace.Key(schema, name)
		return plan.Statement{View: key, Query: "q", Client: plan.Client{Request: "r", In: schema, View: key}}
	}
	copied := mirrorOf("lake", "public.carts", "public.events", "public.orders", "sales.events")
	for i := range copied.Tables {
		copied.Tables[i].Sink = "sink"
	}
	c := namespace.Of(&plan.Plan{
		Job: "shop",
		Script: plan.Script{{View: "total"}, {View: "paid"},
			view("public", "r"), view("app", "hidden"), view("", "own")},
		Mirrors: []plan.Mirror{
			mirrorOf("pg", "app.hidden", "app.items", "app.orders", "public.Users", "public.orders", "x.both",
				"public.paid"),
			mirrorOf("my", "x.both", "x.carts"),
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

// Each mirror answers along the search path of its own database.
func TestResolveInScript(t *testing.T) {
	a := mirrorOf("a", "public.users", "public.both", "shop.users", "public.hidden")
	a.SearchPath = []string{"hr", "public"}
	a.Shadowing = []connectors.TableName{{Schema: "hr", Table: "hidden"}}
	b := mirrorOf("b", "app.orders", "public.orders", "hr.pay", "app.both", "x.imposed")
	b.SearchPath = []string{"app", "public", "x"}
	b.Imposed = []string{"x"}
	c := namespace.Of(&plan.Plan{Job: "shop", Script: plan.Script{{View: "total"}}, Mirrors: []plan.Mirror{a, b}}, nil)
	for name, want := range map[string]string{
		"total":   "total",
		"users":   "a public users",
		"orders":  "b app orders",
		"pay":     "nothing",
		"both":    "several mirrors have a table both: write a.public.both or b.app.both",
		"hidden":  "in the database, hidden means hr.hidden",
		"imposed": "the database's owner has put schema x on the search path",
	} {
		got := "nothing"
		if r, err := c.ResolveInScript(nil, []plan.Identifier{{Name: name}}); err != nil {
			got = err.Error()
		} else if r != nil {
			got = strings.TrimSpace(r.Target.Mirror + " " + r.Target.Schema + " " + r.Target.Name)
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
