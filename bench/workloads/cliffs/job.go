package cliffs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/view"
)

// A table is a source of a job.
type table struct {
	name    string
	columns string // in SQL
	rows    string // a query of DuckDB for the initial rows
	// appendOnly selects Parquet files. Other tables have the key id, and files of Debezium events.
	appendOnly bool
}

// random returns an expression for a pseudorandom number below n, in a query over range(). The numbers
// of different salts are independent.
func random(n int, salt string) string {
	return fmt.Sprintf("(hash(range::text || '%s') %% %d)::bigint", salt, max(1, n))
}

// A job has a folder with its script, its input, its bucket, and a database of DuckDB with the current
// rows of its tables. Its views are named v0, v1 and so on.
type job struct {
	*benchmark
	folder  string
	script  string // may be extended until the first process starts
	queries []string
	files   int      // written so far
	rows    int64    // in these files
	staged  []string // the files that are still outside the watched folders
}

// withJob creates a job with the initial rows of its tables, calls f, and then checks the job's views.
func (b *benchmark) withJob(ctx context.Context, tables []table, queries []string, f func(*job) error) error {
	j := &job{benchmark: b, folder: filepath.Join(b.dir, "job"), queries: queries}
	defer os.RemoveAll(j.folder)
	var script strings.Builder
	for _, t := range tables {
		options, format, content := "debezium = true, ", "jsonl", events('c', t.name)
		if t.appendOnly {
			options, format, content = "", "parquet", "FROM "+t.name
		}
		fmt.Fprintf(&script, "CREATE TABLE %s (%s)\n"+
			"  WITH (connector = 'file', url = 'in/%[1]s/*.%[3]s', %swatch = '200ms');\n", t.name, t.columns, format, options)
		for _, parent := range []string{"in", "staged"} {
			if err := os.MkdirAll(filepath.Join(j.folder, parent, t.name), 0o777); err != nil {
				return err
			}
		}
		if err := j.stage(ctx, t.name, format, "CREATE TABLE "+t.name+" AS "+t.rows, content); err != nil {
			return err
		}
	}
	for i, query := range queries {
		fmt.Fprintf(&script, "CREATE MATERIALIZED VIEW v%d AS %s;\n", i, query)
	}
	j.script = script.String()
	if err := f(j); err != nil {
		return err
	}
	return j.checkViews(ctx)
}

// events returns a query for one Debezium event per row of a relation.
func events(op byte, relation string) string {
	image := "after"
	if op == 'd' {
		image = "before"
	}
	return fmt.Sprintf("SELECT '%c' AS op, r AS %q FROM %s r", op, image, relation)
}

// stage runs statements in DuckDB, and then writes the result of a query as the next file of a table.
func (j *job) stage(ctx context.Context, table, format, statements, query string) error {
	j.files++
	name := fmt.Sprintf("%s/%06d.%s", table, j.files, format)
	rows, err := j.number(ctx, fmt.Sprintf("%s; COPY (%s) TO 'staged/%s'; SELECT count(*) FROM (%[2]s)",
		statements, query, name))
	j.rows += rows
	j.staged = append(j.staged, name)
	return err
}

// release moves the staged files to the watched folders.
func (j *job) release() error {
	for _, name := range j.staged {
		if err := os.Rename(filepath.Join(j.folder, "staged", name), filepath.Join(j.folder, "in", name)); err != nil {
			return err
		}
	}
	j.staged = nil
	return nil
}

// start prepares the files for a new process, and returns its command.
func (j *job) start(ctx context.Context, flags ...string) (*exec.Cmd, error) {
	err := errors.Join(os.WriteFile(filepath.Join(j.folder, "job.sql"), []byte(j.script), 0o644), j.release())
	return j.sabot(ctx, append([]string{"run", "job.sql"}, flags...)...), err
}

func (j *job) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = j.folder
	return cmd
}

func (j *job) sabot(ctx context.Context, args ...string) *exec.Cmd {
	return j.command(ctx, j.Sabot, append(args, "--bucket", "bucket")...)
}

// number runs statements in DuckDB, of which the last returns one integer.
func (j *job) number(ctx context.Context, statements string) (int64, error) {
	out, _, err := process.Measure(j.command(ctx, j.DuckDB, "tables.db", "-csv", "-noheader", "-c", statements))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
}

// catchUp runs a new process until it has committed all files.
func (j *job) catchUp(ctx context.Context, flags ...string) (process.Usage, error) {
	cmd, err := j.start(ctx, append(flags, "--until-idle")...)
	if err != nil {
		return process.Usage{}, err
	}
	_, u, err := process.Measure(cmd)
	return u, err
}

// committed describes the last checkpoint.
func (j *job) committed(ctx context.Context) (_ *checkpoint.Summary, err error) {
	bucket, err := file.Open(filepath.Join(j.folder, "bucket"), file.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	v, err := view.Open(ctx, bucket, "job")
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return checkpoint.Summarize(v.Manifest()), nil
}

// checkViews compares the rows of each view with the result of its query in DuckDB.
func (j *job) checkViews(ctx context.Context) error {
	for i, query := range j.queries {
		export := fmt.Sprintf("COPY (SELECT * FROM job.v%d) TO 'v%[1]d.parquet'", i)
		if _, _, err := process.Measure(j.sabot(ctx, "sql", "-c", export)); err != nil {
			return err
		}
		wrong, err := j.number(ctx, fmt.Sprintf("WITH want AS (%s), got AS (FROM 'v%d.parquet') SELECT count(*) "+
			"FROM ((FROM want EXCEPT ALL FROM got) UNION ALL (FROM got EXCEPT ALL FROM want))", query, i))
		if err != nil {
			return err
		}
		if wrong > 0 {
			return fmt.Errorf("%d rows differ from DuckDB's in the view %s", wrong, query)
		}
	}
	return nil
}
