package clientviews

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/run"
)

// withParcels adds a stream to the script of a shop.
func (s *shop) withParcels(format, rest string) {
	s.script += `create table parcels (id int, zip int, size struct(kg int, cm int))
		with (connector = 'file', url = '` + s.folder + `/parcels-*.jsonl', format = '` + format + `', watch = '1h');` + rest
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
			c := s.connect()
			for _, v := range views {
				got := c.try("reset max_staleness; table shop." + v.name)
				warning, hasRows := strings.CutSuffix(" "+got, " "+v.rows)
				if !hasRows || !strings.Contains(warning, v.omits) || (warning == "") != (v.omits == "") {
					t.Errorf("%s: got %q, want %q and the warning %q", v.name, got, v.rows, v.omits)
				}
			}
		})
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
	w.Text = `create table parcels (id int, zip int) with (connector = 'file', url = 'DIR/in/');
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
