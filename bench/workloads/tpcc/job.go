package tpcc

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/process"
)

//go:embed reports.sql
var reports string

// reportPattern matches the name and the query of a report.
var reportPattern = regexp.MustCompile(`CREATE MATERIALIZED VIEW (\w+) AS([^;]+);`)

// captured lists the tables that the reports read.
var captured = []string{"customer", "orders", "new_order", "order_line", "item", "stock", "supplier", "nation", "region"}

// A job is a running process that keeps the reports current.
type job struct {
	*process.Child
	db              *database
	program, folder string
	log             bytes.Buffer
}

// startJob starts the sabot program in a folder, which receives the job's script and its bucket.
func startJob(ctx context.Context, program, folder string, db *database) (*job, error) {
	var script strings.Builder
	for _, table := range append(slices.Clone(captured), "progress") {
		fmt.Fprintf(&script, "CREATE TABLE %s WITH (connector = 'postgres', url = '${PGURL}', table = '%[1]s', "+
			"publication = 'reports', create = true);\n", table)
	}
	script.WriteString("CREATE MATERIALIZED VIEW reached AS SELECT step FROM progress;\n" + reports)
	if err := os.WriteFile(filepath.Join(folder, "job.sql"), []byte(script.String()), 0o644); err != nil {
		return nil, err
	}
	j := &job{db: db, program: program, folder: folder}
	cmd := j.command(ctx, "run", "job.sql")
	cmd.Env, cmd.Stderr = append(os.Environ(), "PGURL="+db.url), &j.log
	var err error
	j.Child, err = process.Start(cmd)
	return j, err
}

// stop ends the process, and returns its log.
func (j *job) stop() []byte {
	j.Stop(os.Interrupt)
	return bytes.TrimSpace(j.log.Bytes())
}

func (j *job) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, j.program, append(args, "--bucket", "bucket")...)
	cmd.Dir = j.folder
	return cmd
}

// catchUp waits until the job has committed all earlier transactions.
func (j *job) catchUp(ctx context.Context) error {
	var step int
	if err := j.db.conn.QueryRow(ctx, "UPDATE progress SET step = step + 1 RETURNING step").Scan(&step); err != nil {
		return err
	}
	return j.Await(500*time.Millisecond, func() bool {
		rows, err := j.rows(ctx, "reached") // fails until the job has created its manifest
		return err == nil && len(rows) == 1 && rows[0][0] == strconv.Itoa(step)
	})
}

// rows returns the committed rows of a view as text.
func (j *job) rows(ctx context.Context, view string) ([][]string, error) {
	out, _, err := process.Measure(j.command(ctx, "sql", "--csv", "-c", "SELECT * FROM job."+view))
	if err != nil {
		return nil, err
	}
	rows, err := csv.NewReader(bytes.NewReader(out)).ReadAll()
	return rows[min(1, len(rows)):], err // without the header
}

// check compares each report with PostgreSQL's answer, digit for digit.
func (j *job) check(ctx context.Context) error {
	for _, report := range reportPattern.FindAllStringSubmatch(reports, -1) {
		name, query := report[1], report[2]
		got, errSabot := j.rows(ctx, name)
		want, errPostgres := j.db.rows(ctx, query)
		if err := errors.Join(errSabot, errPostgres); err != nil {
			return fmt.Errorf("read the report %s: %w", name, err)
		}
		slices.SortFunc(got, slices.Compare)
		slices.SortFunc(want, slices.Compare)
		if !slices.EqualFunc(got, want, slices.Equal) {
			return fmt.Errorf("the report %s has the rows %.1000s, but PostgreSQL has %.1000s", name,
				fmt.Sprint(got), fmt.Sprint(want))
		}
	}
	return nil
}

// storedRows returns the number of rows in all of the job's state.
func (j *job) storedRows(ctx context.Context) (total int64, err error) {
	out, _, err := process.Measure(j.command(ctx, "state", "ls", "--json"))
	if err != nil {
		return 0, err
	}
	var tables []struct{ Rows int64 }
	err = json.Unmarshal(out, &tables)
	for _, t := range tables {
		total += t.Rows
	}
	return total, err
}
