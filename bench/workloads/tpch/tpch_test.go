package tpch

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var scale = flag.Float64("scale", 0.01, "the scale factor of TPC-H")

// changes are applied one after the other. They reach every table, and the last one empties the views.
var changes = []string{
	"",
	`delete from orders where o_orderkey % 7 = 0; delete from lineitem where l_orderkey % 7 = 0 or l_linenumber = 6;
	delete from customer where c_custkey % 11 = 0; delete from part where p_partkey % 13 = 0;
	delete from partsupp where ps_availqty % 5 = 0; delete from supplier where s_suppkey % 17 = 0;`,
	changeOrders + `update lineitem set l_quantity = l_quantity + 20, l_commitdate = l_shipdate where l_orderkey % 31 = 0;
	update customer set c_acctbal = c_acctbal * 2 where c_custkey % 5 = 0;
	update part set p_brand = 'Brand#23', p_container = 'MED BOX', p_size = 15 where p_partkey % 41 = 0;
	update partsupp set ps_supplycost = ps_supplycost + 100 where ps_partkey % 3 = 0;
	update supplier set s_nationkey = 20 where s_suppkey % 9 = 0;
	update nation set n_regionkey = 2 where n_nationkey = 7; update region set r_name = 'EUROPE' where r_regionkey = 0;`,
	`insert into orders select * from '{data}/orders.parquet' where o_orderkey % 14 = 0;
	insert into lineitem select * from '{data}/lineitem.parquet' where l_orderkey % 14 = 0 or l_orderkey % 101 = 0;
	insert into customer select * from '{data}/customer.parquet' where c_custkey % 11 = 0;
	insert into partsupp select * from '{data}/partsupp.parquet' where ps_availqty % 10 = 0;`,
	"delete from supplier; delete from part; delete from customer; delete from orders; delete from lineitem;",
}

func TestAgainstDuckDB(t *testing.T) {
	tier.Integration(t)
	s, err := generate(t.Context(), cmp.Or(os.Getenv("SABOT_TPCH"), tier.Tool("tpch")), t.TempDir(), *scale)
	if err != nil || len(s.Queries) != 22 {
		t.Fatalf("there are %d queries: %v", len(s.Queries), err)
	}
	script, views := s.define("table"), ""
	for _, q := range s.Queries {
		views += fmt.Sprintf("create materialized view q%d as %s\n", q.Number, q.Text)
	}
	for _, change := range changes {
		script += strings.ReplaceAll(change, "{data}", s.Data)
		for _, q := range s.Queries {
			script += q.Text + endOfResult
		}
	}
	want, _, err := duck(t.Context(), servertest.DuckDB(t), script)
	if err != nil {
		t.Fatal(err)
	}
	must := func(sess *session.Session, script string) string {
		out, err := run(t.Context(), sess, script)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	files, tables := session.Open(session.Options{}).Session(), session.Open(session.Options{}).Session()
	must(files, s.define("view"))
	must(tables, s.define("table")+views)
	for step, change := range changes {
		must(tables, strings.ReplaceAll(change, "{data}", s.Data))
		once := tables
		if step == 0 {
			once = files
		}
		for i, q := range s.Queries {
			want := want[step*len(s.Queries)+i]
			if err := compare(must(once, q.Text), want, true); err != nil {
				t.Errorf("query %d after change %d: %v", q.Number, step, err)
			}
			if err := compare(must(tables, fmt.Sprint("select * from q", q.Number)), want, false); err != nil {
				t.Errorf("view %d after change %d: %v", q.Number, step, err)
			}
		}
	}
}
