package yamljob_test

import (
	"strconv"
	"strings"
	"testing"
)

const nestedOrders = `{"id":1,"user":{"id":7,"homeTown":"Oslo","at":"2026-01-01T10:00:00Z"},"n":5,"a.b":1,"tags":["x","y"]}
{"id":2,"user":{"id":7,"homeTown":"Oslo","at":"2026-01-01T10:30:00Z"},"n":null,"a.b":2,"tags":[]}
{"id":3,"user":{"id":1,"homeTown":"Rome","at":"2026-01-01T11:00:00Z"},"n":2,"a.b":3,"tags":["z"]}
`

func namesJob(operator string) string {
	return `job: j
sources:
  s: {file: DIR/in.jsonl, event_time: user.at}
  t: {file: DIR/in.jsonl}
operators:
  small: {from: t, select: {id: id, p: struct(user.id as k)}}
  o: ` + operator + `
sinks:
  out: {from: o, file: {url: DIR/out, format: jsonl, final: true}}
  others: {from: small, file: {url: DIR/small, format: jsonl}}
  all: {from: s, file: {url: DIR/all, format: jsonl}}`
}

func TestNamesAndPaths(t *testing.T) {
	for i, c := range [][2]string{
		{`{from: s, filter: "user"::text != '' and ID = '1', select: [id, user.id, user.hometown, a.b]}`,
			`{"id":1,"user.id":7,"homeTown":"Oslo","a.b":1}`},
		{`{from: s, key_by: [user.homeTown], aggregate: {n: sum(N), u: max(user.id) filter (where tags[1] in ('x', 'q'))}}`,
			`{"homeTown":"Oslo","n":5,"u":7} {"homeTown":"Rome","n":2,"u":null}`},
		{`{from: s, key_by: [user.id], aggregate: {ids: sum(id)}}`, `{"user.id":7,"ids":3} {"user.id":1,"ids":3}`},
		{`{from: s, filter: id < 3, key_by: {town: user."homeTown"}, window: {tumbling: 1h}, aggregate: {n: count()}}`,
			`{"town":"Oslo","window_start":"2026-01-01T10:00:00Z","window_end":"2026-01-01T11:00:00Z","n":2}`},
		{`{from: s, select: [id, n], top: {n: 1, by: [n desc]}}`, `{"id":2,"n":null}`},
		{`{from: s, select: [id, n], top: {n: 2, by: [n nulls first]}}`, `{"id":2,"n":null} {"id":3,"n":2}`},
		{`{from: s, select: [id, n], top: {n: 1, by: [greatest(id, 0) * n desc nulls last]}}`, `{"id":3,"n":2}`},
		{`{from: small, key_by: [p.k], top: {n: 1, by: [p.k, -id]}}`, `{"id":2,"p":{"k":7}} {"id":3,"p":{"k":1}}`},
		{`{join: {a: small, b: small}, on: a.p.k = b.id}`, `{"id":3,"p":{"k":1},"b_id":1,"b_p":{"k":7}}`},
		{`{join: {a: small, b: small}, on: p.k, where: a.id < b.id}`, `{"id":1,"p":{"k":7},"b_id":2,"b_p":{"k":7}}`},
		{`{join: [s, small], on: {user.id: id}, where: small.p.k = 7, select: [s.id, user.homeTown]}`,
			`{"id":3,"homeTown":"Rome"}`},
		{`{join: [small, t], type: lookup, on: {p.k: id}, select: [small.id, t.user.homeTown]}`, `{"id":3,"homeTown":"Oslo"}`},
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			newFolder(t, map[string]string{"in.jsonl": nestedOrders}).check(namesJob(c[0]), strings.Fields(c[1])...)
		})
	}
}

func TestUnknownNames(t *testing.T) {
	for operator, want := range map[string]string{
		`{from: s, filter: user.homeTown = "Oslo"}`:               "string literals use single quotes: 'Oslo'",
		`{from: s, filter: "ID" = 1}`:                             `there is no column "ID"`,
		`{from: s, key_by: [user.town], aggregate: {n: count()}}`: `"town"`,
		`{from: s, filter: id = = 1}`:                             "id = = 1\n         ^",
	} {
		_, err := newFolder(t, map[string]string{"in.jsonl": nestedOrders}).run(namesJob(operator))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", operator, err, want)
		}
	}
}
