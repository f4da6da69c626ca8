//go:build linux

package mirrors

import (
	"fmt"
	"syscall"
	"testing"
	"time"
)

// The CPU time of a whole job for each transaction on one table, with and without 300 tables that never change.
// The server pauses between transactions, so that they do not arrive in batches.
func BenchmarkIdleTables(b *testing.B) {
	for _, server := range []string{"postgres", "mysql"} {
		for _, idle := range []int{0, 300} {
			b.Run(fmt.Sprint(server, "/", idle), func(b *testing.B) { benchmarkIdleTables(b, server, idle) })
		}
	}
}

func benchmarkIdleTables(b *testing.B, server string, idle int) {
	const transactions = 3000
	r := newRigOn(b, server)
	r.Ctx, r.Opt.Checkpoint = b.Context(), time.Second
	r.exec("create table busy (note varchar(40) primary key)", "insert into busy values ('')")
	for i := range idle {
		r.exec(fmt.Sprintf("create table idle%d (id int primary key, name varchar(40), n int, at date)", i),
			fmt.Sprintf("insert into idle%d values (1, 'a', 1, '2024-01-01')", i))
	}
	procedure := `create procedure fill(n int) while n > 0 do
		insert into busy values (uuid()); do sleep(0.002); set n = n - 1; end while`
	if server == "postgres" {
		procedure = `create procedure fill(n int) language plpgsql as $$ begin for i in 1..n loop
			insert into busy values (gen_random_uuid()); commit; perform pg_sleep(0.002); end loop; end $$`
	}
	r.exec(procedure)
	p, rows := r.start(), 1
	write := func(n int) {
		r.exec(fmt.Sprintf("call fill(%d)", n))
		rows += n
		r.await(func() string {
			if got := r.to.Int("select count(*) from app.busy"); int(got) != rows {
				return fmt.Sprintf("the destination has %d of %d rows", got, rows)
			}
			return ""
		}, p)
	}
	write(1) // the job's start does not count
	began := cpuTime()
	for b.Loop() {
		write(transactions)
	}
	b.ReportMetric(float64((cpuTime()-began).Microseconds())/float64(b.N*transactions), "cpu-µs/transaction")
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // the arguments are valid
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
