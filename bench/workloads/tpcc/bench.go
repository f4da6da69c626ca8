// Package tpcc measures a job that keeps 13 reports current over a PostgreSQL database with the
// transactions of TPC-C. That combination is the idea of the CH benchmark (Cole et al., DBTest
// 2011). The tables are smaller than either specification requires, so the results are not
// comparable with published results.
//
// The benchmark has two phases. The job first builds the reports from a snapshot, which shows how
// often it stores each row. It then follows a slow stream of transactions, which shows the fixed
// cost of a commit. After each phase, every report must equal PostgreSQL's answer.
//
// CPU times are read from /proc, so the server must run on this Linux machine, and be otherwise
// idle.
package tpcc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/report"
)

// Options are the flags of the benchmark.
type Options struct {
	Postgres     string `required:"" help:"URL of a PostgreSQL server on this machine, with wal_level = logical. It gets a temporary database." placeholder:"URL"`
	Sabot        string `default:"bin/sabot" help:"Path of the sabot program."`
	Warehouses   int    `default:"2" help:"Number of warehouses, with ten districts each."`
	Customers    int    `default:"200" help:"Number of customers and of initial orders in each district. There are 25 times as many items."`
	Rate         int    `default:"5" help:"Transactions per second."`
	Transactions int    `default:"300" help:"Number of transactions."`
	JSON         bool   `help:"Print the figures as JSON."`
}

func (o Options) size() size {
	return size{warehouses: o.Warehouses, items: 25 * o.Customers, customers: o.Customers}
}

// Bench loads the database, runs both phases and prints the figures.
func Bench(ctx context.Context, o Options, w io.Writer) (err error) {
	if min(o.Warehouses, o.Rate, o.Transactions) <= 0 || o.Customers < 10 {
		return errors.New("--warehouses, --rate and --transactions must be positive, and --customers at least 10")
	}
	program, err := exec.LookPath(o.Sabot)
	if err == nil {
		program, err = filepath.Abs(program) // the job has another working directory
	}
	if err != nil {
		return err
	}
	folder, err := os.MkdirTemp("", "sabot-tpcc-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	db, err := createDatabase(ctx, o.Postgres, o.size())
	if err != nil {
		return fmt.Errorf("load PostgreSQL: %w", err)
	}
	defer func() { err = errors.Join(err, db.drop(ctx)) }()
	j, err := startJob(ctx, program, folder, db)
	if err != nil {
		return err
	}
	if err = measureBuild(ctx, o, j, w); err == nil {
		err = measureTransactions(ctx, o, j, w)
	}
	log := j.stop()
	if err != nil {
		return fmt.Errorf("%w; the job's log is: %s", err, log)
	}
	return nil
}

// measureBuild waits for the first results, and prints their cost.
func measureBuild(ctx context.Context, o Options, j *job, w io.Writer) error {
	if err := j.catchUp(ctx); err != nil {
		return err
	}
	if err := j.AwaitIdle(time.Second); err != nil {
		return err
	}
	cpu, errCPU := j.CPUTime()
	stored, errStored := j.storedRows(ctx)
	rows, errRows := j.db.countRows(ctx, captured)
	if err := errors.Join(errCPU, errStored, errRows, j.check(ctx)); err != nil {
		return err
	}
	return errors.Join(
		report.Print(w, o.JSON, "build: rows of the tables", "rows", float64(rows)),
		report.Print(w, o.JSON, "build: stored rows over the tables' rows", "x", float64(stored)/float64(rows)),
		report.Print(w, o.JSON, "build: CPU time", "s", cpu),
	)
}

// measureTransactions sends the transactions, and prints the CPU time until the job has committed them.
func measureTransactions(ctx context.Context, o Options, j *job, w io.Writer) error {
	oursBefore, errSabot := j.CPUTime()
	theirsBefore, errPostgres := j.db.cpuTimes(ctx)
	if err := errors.Join(errSabot, errPostgres); err != nil {
		return err
	}
	t := terminal{size: o.size(), conn: j.db.conn, random: rand.New(rand.NewPCG(1, 1))}
	ticker := time.NewTicker(max(time.Second/time.Duration(o.Rate), 1))
	defer ticker.Stop()
	for range o.Transactions {
		<-ticker.C
		if err := t.transact(ctx); err != nil {
			return fmt.Errorf("run a transaction: %w", err)
		}
	}
	if err := j.catchUp(ctx); err != nil {
		return err
	}
	oursAfter, errSabot := j.CPUTime()
	theirsAfter, errPostgres := j.db.cpuTimes(ctx)
	if err := errors.Join(errSabot, errPostgres, j.check(ctx)); err != nil {
		return err
	}
	ours, theirs := oursAfter-oursBefore, 0.0
	for pid, after := range theirsAfter {
		theirs += max(after-theirsBefore[pid], 0)
	}
	n := float64(o.Transactions)
	return errors.Join(
		report.Print(w, o.JSON, "transactions: CPU time", "ms/transaction", ours/n*1e3),
		report.Print(w, o.JSON, "transactions: CPU time of PostgreSQL", "ms/transaction", theirs/n*1e3),
		report.Print(w, o.JSON, "transactions: CPU time over PostgreSQL's", "x", ours/theirs),
		report.Print(w, o.JSON, "peak RSS", "MiB", float64(j.PeakRSS()>>20)),
	)
}
