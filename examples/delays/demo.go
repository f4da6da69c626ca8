package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/cli/sqltable"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

const (
	allFlights = "testdata/flights.parquet"
	inputDir   = "out/delays" // as in delays.sql
	bucketDir  = ".sabot"

	viewQuery = "SELECT * FROM delays.worst_airports ORDER BY mean_delay DESC, airport"

	// changesQuery compares the view with the table "earlier", which has a copy of its first result.
	changesQuery = `
		SELECT airport,
			CASE WHEN old.airport IS NULL THEN 'entered' WHEN new.airport IS NULL THEN 'left' ELSE 'updated' END AS change,
			concat_ws(' -> ', old.flights, new.flights) AS flights,
			concat_ws(' -> ', old.mean_delay, new.mean_delay) AS mean_delay
		FROM earlier old FULL JOIN delays.worst_airports new USING (airport)
		WHERE (old.flights, old.mean_delay) IS DISTINCT FROM (new.flights, new.mean_delay)
		ORDER BY new.mean_delay DESC NULLS LAST, airport`
)

// demonstrate runs the job twice, and explains each step. It replaces the input and the state that an
// earlier demonstration has left.
func demonstrate(ctx context.Context, w io.Writer) error {
	if _, err := os.Stat(allFlights); err != nil {
		return fmt.Errorf("%w: run this command in the root of the repository", err)
	}
	if err := os.MkdirAll(inputDir, 0o777); err != nil {
		return err
	}
	err := os.Remove(inputFile("week-2"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	isRepeated := err == nil
	bucket, err := bucketurl.Open(ctx, bucketDir)
	if err != nil {
		return err
	}
	defer bucket.Close()
	db := session.Open(session.Options{Bucket: bucket})
	defer db.Close()
	sess := db.Session()

	fmt.Fprintf(w, "A job is a SQL script. This one is examples/delays/delays.sql:\n\n%s\n", indent(script))

	count, err := addFlights(ctx, sess, "week-1", "date < '2001-01-08'")
	if err != nil {
		return err
	}
	if isRepeated { // Step 1 would otherwise report that it discards the second week.
		var said strings.Builder
		if err := runJob(ctx, &said, "--fresh", "--yes"); err != nil {
			return fmt.Errorf("%w\n%s", err, &said)
		}
	}
	fmt.Fprintf(w, "1. %s US flights from a week in 2001 arrive. A process reads them, and keeps its state\n"+
		"   in a bucket. Here that is the folder %s, instead of S3. Any earlier state of the job is reset.\n\n",
		count, bucketDir)
	if err := runJob(ctx, w, "--fresh", "--yes"); err != nil {
		return err
	}
	fmt.Fprintf(w, "2. That process has exited. The view is read from the bucket:\n\n%s\n\n", indent(viewQuery))
	if err := show(ctx, w, sess, viewQuery); err != nil {
		return err
	}
	if err := sess.Run(ctx, "demonstration", "CREATE TABLE earlier AS "+viewQuery, session.CSV(io.Discard)); err != nil {
		return err
	}

	if count, err = addFlights(ctx, sess, "week-2", "date >= '2001-01-08'"); err != nil {
		return err
	}
	fmt.Fprintf(w, "3. %s more flights arrive. A new process resumes from the bucket, and reads only these.\n\n", count)
	if err := runJob(ctx, w); err != nil {
		return err
	}
	fmt.Fprint(w, "4. This is what has changed in the view:\n\n")
	if err := show(ctx, w, sess, changesQuery); err != nil {
		return err
	}

	fmt.Fprintf(w, "Next, install the sabot command, and query the view yourself:\n\n%s\n", indent(nextCommands))
	return nil
}

const nextCommands = `make install && export PATH="$(go env GOPATH)/bin:$PATH"
sabot sql --bucket .sabot -c "SELECT * FROM delays.worst_airports ORDER BY mean_delay DESC"`

func inputFile(name string) string { return inputDir + "/" + name + ".parquet" }

// addFlights writes the flights that satisfy a condition to a new file in the job's input. It returns
// their number, formatted for display.
func addFlights(ctx context.Context, sess *session.Session, name, condition string) (string, error) {
	flights := fmt.Sprintf("FROM '%s' WHERE %s", allFlights, condition)
	write := fmt.Sprintf("COPY (SELECT * %s) TO '%s'", flights, inputFile(name))
	if err := sess.Run(ctx, "demonstration", write, session.CSV(io.Discard)); err != nil {
		return "", err
	}
	var count strings.Builder
	query := "SELECT to_char(count(*), 'FM999,999') " + flights
	err := sess.Run(ctx, "demonstration", query, sqltable.New(&count, sqltable.Text, 0))
	return strings.TrimSpace(count.String()), err
}

// jobCommand returns the command of a new process that runs the job.
func jobCommand(ctx context.Context, flags ...string) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"run", "--bucket", bucketDir}, flags...)...)
	// A variable such as SABOT_AS would make the job contradict the explanations.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SABOT_") })
	return cmd, nil
}

// runJob runs the job in a new process until it has read all input, and prints its output.
func runJob(ctx context.Context, w io.Writer, flags ...string) error {
	cmd, err := jobCommand(ctx, append(flags, "--until-idle")...)
	if err != nil {
		return err
	}
	out, err := cmd.CombinedOutput()
	fmt.Fprintln(w, indent(string(out)))
	if err != nil {
		return fmt.Errorf("run the job: %w", err)
	}
	return nil
}

// show prints the result of a query.
func show(ctx context.Context, w io.Writer, sess *session.Session, query string) error {
	var table strings.Builder
	err := sess.Run(ctx, "demonstration", query, sqltable.New(&table, sqltable.Aligned, 0))
	fmt.Fprint(w, indent(table.String()))
	return err
}

// indent indents the lines of a text that are not empty.
func indent(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if line != "\n" {
			b.WriteString("    ")
		}
		b.WriteString(line)
	}
	return b.String()
}
