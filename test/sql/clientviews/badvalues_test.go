package clientviews

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// withParcels adds a stream to the script of a shop.
func (s *shop) withParcels(format, rest string) {
	s.script += `create table parcels (id int, zip int, size struct(kg int, cm int))
		with (connector = 'file', url = '` + s.folder + `/parcels-*.jsonl', format = '` + format + `', watch = '1h');` + rest
}

// wantRows checks the committed rows of a view, and a part of its warning, if it should have one.
func (s *shop) wantRows(view, rows, omits string) {
	s.Helper()
	got := s.connect().try("reset max_staleness; table shop." + view)
	warning, hasRows := strings.CutSuffix(" "+got, " "+rows)
	if !hasRows || !strings.Contains(warning, omits) || (warning == "") != (omits == "") {
		s.Errorf("%s: got %q, want %q and the warning %q", view, got, rows, omits)
	}
}

func TestBadValueFailsOnlyWhereItIsUsed(t *testing.T) {
	views := []struct{ name, query, rows, omits string }{
		{"counted", "select count(*) from parcels", "5", ""},
		{"ids", "select sum(id) from parcels", "10", "omits 1 row"},
		{"zips", "select count(zip) from parcels", "3", "omits 2 rows"},
		{"kg", "select sum((size).kg) from parcels", "5", ""},
		{"cm", "select sum((size).cm) from parcels", "4", "omits 1 row"},
		{"joined", "select count from counted, ids", "5", "omits 1 row"},
	}
	for _, sources := range []string{"one source", "twins"} {
		t.Run(sources, func(t *testing.T) {
			s := newShop(t, takesViews)
			s.withParcels("jsonl", "")
			s.write("parcels", `{"id": 1, "zip": 1, "size": {"kg": 1, "cm": 1}}`)
			for _, v := range views {
				s.script += "create materialized view " + v.name + " as " + v.query + ";"
				if sources == "twins" {
					s.mustRunOnce()
				}
			}
			s.write("parcels", `{"id": 2, "zip": "SW1A", "size": {"kg": 1, "cm": 1}}
				{"id": 3, "zip": 1, "size": {"kg": 1, "cm": "long"}}
				{"id": 4, "zip": 1, "size": {"kg": 1, "cm": 1}}
				{"id": "none", "zip": "`+strings.Repeat("x", 70_000)+`", "size": {"kg": 1, "cm": 1}}`)
			s.mustRunOnce()
			for _, v := range views {
				s.wantRows(v.name, v.rows, v.omits)
			}
		})
	}
}

func TestBadValueOfANeighborThatCouldShareOperators(t *testing.T) {
	tier.Integration(t)
	const (
		timed  = ", at as to_timestamp(id), watermark for at as at"
		joined = " from t join u using (k)"
	)
	for name, c := range map[string]struct {
		columns, options string // of t
		view, neighbor   string
		with             string // the options of the view
		isAddedLater     bool
		want, warning    string
	}{
		"event time":   {columns: timed, view: "sum(id) from t", neighbor: "sum(zip) from t", want: "6"},
		"constraint":   {columns: ", n int not null", view: "sum(id) from t", neighbor: "* from t", want: "6"},
		"field":        {columns: timed, view: "sum((size).kg) from t", neighbor: "(size).cm from t", want: "3"},
		"join":         {view: "sum(id * v)" + joined, neighbor: "zip, v" + joined, want: "6"},
		"joined field": {view: "sum((size).kg * v)" + joined, neighbor: "(size).cm * v" + joined, want: "3"},
		"second scan": {view: "sum(id * v)" + joined, neighbor: "id * v" + joined + " union all select zip from t",
			want: "6"},
		"stored index": {view: "sum(a.id * b.id) from t a join t b using (k)", isAddedLater: true,
			neighbor: "a.id * b.id, a.zip + b.zip as z from t a join t b using (k)", want: "36"},
		"stored groups": {view: "sum(id) from t group by k", neighbor: "sum(id), max(zip) from t group by k",
			isAddedLater: true, want: "6"},
		"stored view":   {view: "sum(id) from t", neighbor: "id, zip from t", isAddedLater: true, want: "6"},
		"stored struct": {view: "sum((size).kg) from t", neighbor: "size from t", isAddedLater: true, want: "3"},
		"row number":    {columns: ", _row bigint", view: "sum(id * _row) from t", neighbor: "zip from t", want: "14"},
		// Only the bad record closes the window.
		"watermark": {columns: ", at as to_timestamp(id % 3), watermark for at as at", neighbor: "id from t",
			view: "sum(zip) from tumble(t, interval '2 seconds') group by window_start",
			with: "with (emit = 'final')", want: "2", warning: "omits 1 row"},
		"ids": {options: ", id_column = 'id', id_retention = '1h'", view: "sum(id) from t", neighbor: "zip from t",
			want: "4", warning: "omits 1 row"},
	} {
		for _, company := range []string{"alone", "with the neighbor"} {
			t.Run(name+" "+company, func(t *testing.T) {
				s := newShop(t, takesViews)
				s.script += fmt.Sprintf(`create table t (id int, k int, zip int, size struct(kg int, cm int) %s)
					with (connector = 'file', url = '%s/t-*.jsonl', watch = '1h' %s);
					create table u (k int, v int) with (connector = 'file', url = '%[2]s/u-*.jsonl', watch = '1h');`,
					c.columns, s.folder, c.options)
				s.write("u", `{"k": 0, "v": 1}`)
				s.write("t", `{"id": 1, "k": 0, "n": 0, "zip": 1, "size": {"kg": 1, "cm": 1}}
					{"id": 2, "k": 0, "n": 0, "zip": "SW1A", "size": {"kg": 1, "cm": "long"}}
					{"id": 3, "k": 0, "n": 0, "zip": 1, "size": {"kg": 1, "cm": 1}}`)
				if company != "alone" {
					s.script += "create materialized view neighbor as select " + c.neighbor + ";"
				}
				if c.isAddedLater {
					s.mustRunOnce()
				}
				s.script += "create materialized view v " + c.with + " as select " + c.view + ";"
				s.mustRunOnce()
				s.wantRows("v", c.want, c.warning)
			})
		}
	}
}

func TestManyBadValuesFailOnlyTheirView(t *testing.T) {
	for _, sources := range []string{"one source", "twins"} {
		t.Run(sources, func(t *testing.T) {
			s := newShop(t, takesViews)
			s.withParcels("jsonl", "create materialized view ids as select sum(id) from parcels")
			s.write("parcels", `{"id": 1, "zip": 1}`)
			s.start()
			c := s.connect()
			c.do("create materialized view shop.zips as select zip, count(*) from parcels group by 1")
			if sources == "one source" {
				s.stop()
				if err := s.runOnce(func(o *run.Options) { o.Fresh = true }); err != nil {
					t.Fatal(err)
				}
				s.start()
			}
			s.write("parcels", strings.Repeat(`{"id": 1, "zip": "SW1A"}`+"\n", 1000))
			c.want("table shop.ids", "1001")
			c.says("table shop.zips", "error 55000", "are bad", `column "zip"`)
		})
	}
}

// The limit on bad records applies to all records, including those that the filter removes.
func TestBadValuesBehindASharedFilter(t *testing.T) {
	tier.Integration(t)
	w := runtest.NewWorkspace(t, "", map[string]string{
		"a.csv": "id,zip\n" + strings.Repeat("0,1\n", 2000), // Its lane meets no bad value.
		"b.csv": "id,zip\n" + strings.Repeat("1,NA\n", 1000) + "2,2\n",
	})
	job := sabot.NewJob("j")
	columns := arrow.NewSchema([]arrow.Field{{Name: "id", Type: types.Int64}, {Name: "zip", Type: types.Int64}}, nil)
	kept := job.Source("in", file.Source{URL: w.Dir + "/*.csv", Schema: columns}).Filter(sabot.Col("id").Gt(0))
	kept.Select(sabot.Col("id")).View("ids")
	kept.View("zips")
	options := run.Options{Store: w.Store(), Lanes: 2, Partitions: 2, MaxBad: 0.5, Checkpoint: time.Hour}
	if _, err := run.Run(t.Context(), job, options); err != nil {
		t.Fatal(err)
	}
	w.WantView("ids", 1001, 0, "")
	w.WantView("zips", 1, 1000, "NA")
}

func TestFileLacksTheColumnOfOneTwin(t *testing.T) {
	s := newShop(t, takesViews)
	s.withParcels("csv", "create materialized view ids as select sum(id) from parcels")
	s.script = strings.Replace(s.script, ", size struct(kg int, cm int)", "", 1)
	s.write("parcels", "id,zip\n1,1")
	s.start()
	c := s.connect()
	c.do("create materialized view shop.zips as select sum(zip) from parcels")
	s.write("parcels", "id\n2")
	c.want("table shop.ids", "3")
}

func TestReplayReachesOnlyTheResultsThatLackARecord(t *testing.T) {
	w := runtest.NewWorkspace(t, "", map[string]string{"in/a.csv": "id,zip\n1,10\n2,NA\n3,30\n4,x\n"})
	w.Text = `create table parcels (id int not null, zip int) with (connector = 'file', url = 'DIR/in/');
		create table ids with (connector = 'file', url = 'DIR/ids', format = 'jsonl');
		create table out with (connector = 'file', url = 'DIR/out', format = 'jsonl');
		insert into ids select id from parcels;
		insert into out select zip from parcels;`
	w.Expect("run", 0)
	w.Edit("url =", "csv.null = 'NA', url =")
	w.Expect("dead-letters replay", 0, "Replayed 1 record", "1 dead letter that failed again")
	w.Edit("zip int", "zip text")
	w.Expect("dead-letters replay", 0, "Replayed 1 record")
	w.WantOutput(`{"zip":"x"}`, `{"zip":10}`, `{"zip":30}`, `{"zip":null}`)
	if got, want := strings.Join(w.Lines("ids"), ""), `{"id":1}{"id":2}{"id":3}{"id":4}`; got != want {
		t.Errorf("the other sink has %s, want %s", got, want)
	}
}

// The edited view is built from the aggregation of the old one, so it lacks the same record.
func TestReplayReachesAViewThatKeptItsAggregation(t *testing.T) {
	w := runtest.NewWorkspace(t, "", map[string]string{"in/a.csv": "id,zip\n1,10\n2,NA\n3,30\n"})
	w.Text = `create table parcels (id int, zip int) with (connector = 'file', url = 'DIR/in/', watch = '1h');
		create materialized view ids as select sum(id) from parcels;
		create materialized view zips as select id, sum(zip) as s from parcels group by id;`
	w.Expect("run --until-idle", 0)
	w.Edit("url =", "csv.null = 'NA', url =")
	w.Edit("sum(zip)", "sum(zip) + 1")
	w.Expect("run --until-idle", 0)
	w.WantView("zips", 2, 1, "NA")
	w.Expect("dead-letters replay --until-idle", 0, "Replayed 1 record")
	w.WantView("zips", 3, 0, "")
}
