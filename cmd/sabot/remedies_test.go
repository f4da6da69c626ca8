package main

import (
	"regexp"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// remedy is a refused start, and the way out that its message recommends.
type remedy struct {
	earlier string // a script that runs first, if any
	change  string // SQL that the database then runs, if any
	script  string
	// advice matches the message. Its group is named after what to do with the text: pass it as flags,
	// run it as sql, or put it as an option in place of /*option*/.
	advice string
	rows   string // a query of the database that must return want; if empty, the view v must count want
	want   int
}

const (
	printedSQL = `(?s)Run this SQL[^\n]*\n\n(?P<sql>.*;)\n`
	toNewTable = folder + "create table copy (n bigint) with (connector = 'postgres', url = '${PG}', " +
		"table = 'copy'/*option*/); insert into copy select n from sales;"
	countCopy = "select count(*) from copy"
)

func TestRemedies(t *testing.T) {
	server := servertest.StartPostgres(t)
	orders := captured(", create = true") + countOrders
	for name, r := range map[string]remedy{
		"no publication": {
			script: captured("/*option*/") + countOrders, advice: `set (?P<option>create = \w+)`, want: 1,
		},
		"no destination, by option": {
			script: toNewTable, advice: `set (?P<option>create = \w+)`, rows: countCopy, want: 1,
		},
		"no destination, by SQL": {script: toNewTable, advice: printedSQL, rows: countCopy, want: 1},
		"a replaced table": {
			earlier: orders, script: orders, advice: `(?P<flags>--resnapshot \w+)`, want: 2,
			change: "drop table orders; create table orders (id int primary key); insert into orders values (7), (8)",
		},
		"a dropped destination": {
			earlier: folder + toTable, change: "drop table copy", script: folder + toTable,
			advice: `write all rows again with (?P<flags>--fresh)`, rows: countCopy, want: 1,
		},
	} {
		t.Run(name, func(t *testing.T) { r.follow(newProject(t, server)) })
	}
}

func (r remedy) follow(p project) {
	if r.earlier != "" {
		p.script(r.earlier)
		p.turn("")
	}
	if r.change != "" {
		p.db.Exec(r.change)
	}
	p.script(r.script)
	message := p.expect("run j.sql --until-idle", 2)
	advice := regexp.MustCompile(r.advice)
	match := advice.FindStringSubmatch(message)
	if match == nil {
		p.Fatalf("the message does not match %s:\n%s", advice, message)
	}
	flags := "--yes"
	switch text := match[1]; advice.SubexpNames()[1] {
	case "flags":
		flags += " " + text
	case "sql":
		p.db.Exec(text)
	case "option":
		p.script(regexp.MustCompile(`/\*option\*/`).ReplaceAllLiteralString(r.script, ", "+text))
	}
	p.turn(flags)
	if r.rows == "" {
		p.wantCount(".sabot", r.want)
	} else if got := p.db.Int(r.rows); got != int64(r.want) {
		p.Fatalf("%s returns %d, want %d", r.rows, got, r.want)
	}
}
