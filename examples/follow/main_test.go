package main

import (
	"bufio"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestPageAndTableFollowTheOrders(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	source, bucket := servertest.StartPostgres(t).Database(t), mem.New()
	script, err := os.ReadFile("shop.sql")
	check(err)
	change := func(statement string) {
		t.Helper()
		source.Exec(statement)
		job := sqljob.Parse("shop.sql", string(script), map[string]string{"PGURL": source.URL}, postgres.Connector())
		_, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true})
		check(err)
		got := source.Rows("table customer_totals order by 1")
		want := source.Rows("select customer, count(*), sum(cents) from orders group by 1 order by 1")
		if !slices.Equal(got, want) {
			t.Errorf("after %s: the table has %q, want %q", statement, got, want)
		}
	}
	source.Exec("create table orders (id int primary key, customer bigint not null, cents int)")
	change("insert into orders values (1, 7, 100), (2, 7, 50), (3, 8, 1)")

	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	db, done := session.Open(session.Options{Bucket: bucket}), make(chan error)
	go func() { done <- server.Serve(t.Context(), l, db, server.Options{Connections: 1}) }()
	t.Cleanup(func() { check(errors.Join(<-done, db.Close())) })
	web := httptest.NewServer(handler("postgres://app@" + l.Addr().String() + "/shop"))
	defer web.Close()
	response, err := http.Get(web.URL + "/events?customer=7")
	check(err)
	defer response.Body.Close()
	lines, last := bufio.NewScanner(response.Body), ""
	expect := func(want string) {
		t.Helper()
		for lines.Scan() && (lines.Text() == "" || lines.Text() == last) {
		}
		if last = lines.Text(); last != "data: "+want {
			t.Fatalf("got the event %q, want %q", last, want)
		}
	}
	expect("2 orders, 150 cents")
	change("update orders set customer = 7")
	expect("3 orders, 151 cents")
	change("update orders set customer = 8")
	expect("no orders")
}
