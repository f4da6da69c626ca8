package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/sqljob"
)

const (
	dimensionRows = 20_000
	rowsPerFile   = 25_000
)

var dimensions = []string{"shops", "items", "buyers"}

// scaledQueries are the views whose scaling is measured. The column n adds up to the number of sales.
var scaledQueries = map[string]string{
	"sum":      "select count(*) n, sum(cents) from sales",
	"distinct": "select count(*) n, count(distinct cents % 100) kinds from sales",
	"join":     "select s.kind, count(*) n, sum(cents * s.id) from sales join shops s on s.id = shop group by 1",
	"star": `select s.kind s, i.kind i, b.kind b, count(*) n, sum(cents) from sales
		join shops s on s.id = shop join items i on i.id = item join buyers b on b.id = buyer group by 1, 2, 3`,
}

// sqlJob keeps the view p.Query, and p.IdleViews others, over the watched folders in p.Files.
func (p Params) sqlJob() *sabot.Job {
	var script strings.Builder
	const table = "create table %s (%s) with (connector = 'file', url = '%s', watch = '250ms', debezium = %t);\n"
	fmt.Fprintf(&script, table, "sales", "shop bigint, item bigint, buyer bigint, cents bigint",
		filepath.Join(p.Files, "sales", "*.csv"), false)
	for _, name := range dimensions { // They can change, so the star is a delta join of 16 stages.
		fmt.Fprintf(&script, table, name, "id bigint primary key, kind bigint", filepath.Join(p.Files, name, "*.jsonl"), true)
	}
	fmt.Fprintf(&script, "create materialized view result as %s;\n", scaledQueries[p.Query])
	for i := range p.IdleViews {
		fmt.Fprintf(&script, "create materialized view idle%d as select id %% %d k, count(*) from shops group by 1;\n",
			i, i+2)
	}
	return sqljob.Parse("bench.sql", script.String(), nil)
}

// writeDimensions creates the folders that sqlJob watches. That of the sales stays empty.
func writeDimensions(dir string) error {
	var events []byte
	for id := range dimensionRows {
		events = fmt.Appendf(events, `{"op": "c", "after": {"id": %d, "kind": %d}}`+"\n", id, id%10)
	}
	for _, name := range dimensions {
		if err := writeFile(filepath.Join(dir, name, "all.jsonl"), events); err != nil {
			return err
		}
	}
	return os.Mkdir(filepath.Join(dir, "sales"), 0o755)
}

// salesFiles returns the paths of files with that many random sales. It writes each file only once.
func (b *Bench) salesFiles(rows int) (paths []string, _ error) {
	for i := range rows / rowsPerFile {
		path := filepath.Join(b.dir, "sales", fmt.Sprintf("%05d.csv", i))
		paths = append(paths, path)
		if _, err := os.Stat(path); err == nil {
			continue
		}
		random := rand.New(rand.NewPCG(1, uint64(i)))
		id := func() int { return random.IntN(dimensionRows) }
		text := []byte("shop,item,buyer,cents\n")
		for range rowsPerFile {
			text = fmt.Appendf(text, "%d,%d,%d,%d\n", id(), id(), id(), random.IntN(100_000))
		}
		if err := writeFile(path, text); err != nil {
			return nil, err
		}
	}
	return paths, nil
}

func writeFile(path string, text []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644))
}
