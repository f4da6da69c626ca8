// Package tpch runs the 22 queries of TPC-H, once and as materialized views, and compares their
// results and CPU times with those of DuckDB.
//
// The repository contains neither the data nor the queries. "make tpch" installs a generator for
// the first, and extracts the second from DuckDB's extension.
package tpch

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/internal/sql/session"
)

// suite is the data and the queries.
type suite struct {
	Data    string // a folder with a Parquet file for each table
	Queries []query
}

type query struct {
	Number int    `json:"query_nr"`
	Text   string `json:"query"`
}

// generate writes the tables to dir. tools is the folder of "make tpch".
func generate(ctx context.Context, tools, dir string, scale float64) (s suite, err error) {
	list, err := os.ReadFile(filepath.Join(tools, "queries.json"))
	if err != nil {
		return s, fmt.Errorf("read the queries (make tpch installs them; see SABOT_TPCH): %w", err)
	}
	cmd := exec.CommandContext(ctx, filepath.Join(tools, "bin", "tpchgen-cli"), "parquet", "-s", fmt.Sprint(scale),
		"--output-dir", dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return s, fmt.Errorf("generate the tables: %w: %s", err, out)
	}
	s.Data = dir
	return s, json.Unmarshal(list, &s.Queries)
}

// define returns statements that create a table or a view for each file.
func (s suite) define(kind string) (script string) {
	for _, t := range strings.Fields("lineitem orders customer part partsupp supplier nation region") {
		script += fmt.Sprintf("create %s %s as select * from '%s';\n", kind, t, filepath.Join(s.Data, t+".parquet"))
	}
	return script
}

// run returns the output of a script as CSV.
func run(ctx context.Context, s *session.Session, script string) (string, error) {
	var out strings.Builder
	err := s.Run(ctx, "tpch", script, session.CSV(&out))
	return out.String(), err
}

// endOfResult follows a query in a script for duck.
const endOfResult = "\n.print ----\n"

// duck runs a script in DuckDB with one thread. It returns the results as CSV, and the CPU time in seconds.
func duck(ctx context.Context, program, script string) (results []string, cpu float64, err error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, "-csv", "-nullvalue", "", "-bail")
	cmd.Stdin, cmd.Stderr = strings.NewReader("set threads = 1;\n"+script), &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, 0, fmt.Errorf("run DuckDB (make duckdb installs it; see --duckdb): %w: %s", err, &stderr)
	}
	return strings.Split(string(out), "----\n"), (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), nil
}

// compare returns an error unless two results have the same rows. The rows of a view have no order.
func compare(got, want string, ordered bool) error {
	var rows [2][][]string
	for i, text := range []string{got, want} {
		_, text, _ = strings.Cut(text, "\n") // DuckDB names columns differently
		var err error
		if rows[i], err = csv.NewReader(strings.NewReader(text)).ReadAll(); err != nil {
			return err
		}
		if !ordered { // the leading columns identify a row, and are not quotients
			slices.SortFunc(rows[i], slices.Compare)
		}
	}
	if len(rows[0]) != len(rows[1]) {
		return fmt.Errorf("the result has %d rows, but %d in DuckDB", len(rows[0]), len(rows[1]))
	}
	for i, row := range rows[0] {
		if !slices.EqualFunc(row, rows[1][i], sameValue) {
			return fmt.Errorf("row %d is %q, but %q in DuckDB", i+1, row, rows[1][i])
		}
	}
	return nil
}

// sameValue allows for rounding, because DuckDB computes quotients and means as floats.
func sameValue(a, b string) bool {
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	return a == b || (errX == nil && errY == nil && math.Abs(x-y) <= 1e-12+1e-14*math.Abs(y))
}
