package freshreads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
)

// Choices compares the ways in which a user of PostgreSQL can keep three views of a shop current: Sabot, a
// handwritten trigger, the extension pg_ivm, and REFRESH MATERIALIZED VIEW.
//
// Each choice gets a database of its own, and is charged for the CPU time of the whole server. Sabot is also
// charged for its process, whose bucket is a folder. The cost of an update excludes what it costs without views.
type Choices struct {
	Postgres string `required:"" help:"URL of an idle PostgreSQL server on this machine, with wal_level = logical. It gets a temporary database." placeholder:"URL"`
	Orders   int    `default:"500000" help:"Number of orders. There are a tenth as many customers, and a hundredth as many products."`
	Updates  int    `default:"6000" help:"Number of updates of one row. A tenth as many statements update 100 rows each."`
	Sabot    string `default:"bin/sabot" help:"Path of the sabot program."`
	JSON     bool   `help:"Print the figures as JSON."`
}

// updateRate is the number of single updates per second. Sabot's cost for each falls as the rate rises,
// because more of them share a checkpoint.
const updateRate = 600

// The parameter is the number of orders.
const shopTables = `
CREATE TABLE orders (id int PRIMARY KEY, customer int NOT NULL, product int NOT NULL, cents int NOT NULL);
CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL, region text NOT NULL);
CREATE TABLE products (id int PRIMARY KEY, name text NOT NULL, category text NOT NULL);
SELECT setseed(0.5);
INSERT INTO orders SELECT i, floor(random() * (%[1]d / 10)), floor(random() * (%[1]d / 100)), floor(random() * 10000)
  FROM generate_series(1, %[1]d) i;
INSERT INTO customers SELECT i, 'customer ' || i, 'region ' || i %% 20 FROM generate_series(0, %[1]d / 10 - 1) i;
INSERT INTO products SELECT i, 'product ' || i, 'category ' || i %% 50 FROM generate_series(0, %[1]d / 100 - 1) i`

// shopViews have the columns of their keys, and then n and cents.
var shopViews = []struct{ name, key, from string }{
	{"by_region", "region, category", "JOIN customers c ON c.id = customer JOIN products p ON p.id = product"},
	{"by_customer", "customer, name", "JOIN customers c ON c.id = customer"},
	{"by_product", "product, name", "JOIN products p ON p.id = product"},
}

// forShopViews repeats a statement for each view. Its parameters are the view's name, query and key.
func forShopViews(statement string) (statements string) {
	for _, v := range shopViews {
		query := fmt.Sprintf("SELECT %s, count(*) AS n, sum(cents) AS cents FROM orders %s GROUP BY %[1]s", v.key, v.from)
		statements += fmt.Sprintf(statement, v.name, query, v.key) + ";\n"
	}
	return statements
}

// shopTrigger does the least that the benchmark needs: it follows only the amounts of existing orders.
const shopTrigger = `
CREATE FUNCTION follow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  UPDATE by_region v SET cents = v.cents + NEW.cents - OLD.cents FROM customers c, products p
    WHERE c.id = NEW.customer AND p.id = NEW.product AND v.region = c.region AND v.category = p.category;
  UPDATE by_customer SET cents = cents + NEW.cents - OLD.cents WHERE customer = NEW.customer;
  UPDATE by_product SET cents = cents + NEW.cents - OLD.cents WHERE product = NEW.product;
  RETURN NULL;
END $$;
CREATE TRIGGER follow AFTER UPDATE OF cents ON orders FOR EACH ROW EXECUTE FUNCTION follow()`

// shopCosts are CPU times in seconds.
type shopCosts struct {
	build        float64
	single, bulk float64 // for each updated row
}

// Bench prints the figures of each choice, and omits pg_ivm unless it is installed. It fails if a view ends with
// other rows than its query.
func (o Choices) Bench(ctx context.Context, w io.Writer) error {
	if o.Orders < 1000 || o.Updates < 100 {
		return errors.New("--orders must be at least 1000, and --updates at least 100")
	}
	var plain shopCosts
	var hasIVM bool
	err := o.inShop(ctx, func(s *shop) (err error) {
		const installed = "SELECT EXISTS (SELECT FROM pg_available_extensions WHERE name = 'pg_ivm')"
		if err := s.conn.QueryRow(ctx, installed).Scan(&hasIVM); err != nil {
			return err
		}
		plain, err = s.measureUpdates(ctx)
		return err
	})
	if err != nil {
		return err
	}
	type choice struct {
		name    string
		measure func(*shop, context.Context) (shopCosts, error)
	}
	choices := []choice{{"Sabot", (*shop).measureSabot}, {"trigger", (*shop).measureTrigger}}
	if hasIVM {
		choices = append(choices, choice{"pg_ivm", (*shop).measureIVM})
	}
	for _, c := range choices {
		err := o.inShop(ctx, func(s *shop) error {
			costs, err := c.measure(s, ctx)
			if err != nil {
				return err
			}
			return errors.Join(
				report.Print(w, o.JSON, c.name+": first build", "s", costs.build),
				report.Print(w, o.JSON, c.name+": update of one row", "µs", (costs.single-plain.single)*1e6),
				report.Print(w, o.JSON, c.name+": update of 100 rows", "µs/row", (costs.bulk-plain.bulk)*1e6))
		})
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return o.inShop(ctx, func(s *shop) error {
		if _, err := s.conn.Exec(ctx, forShopViews("CREATE MATERIALIZED VIEW %[1]s AS %[2]s")); err != nil {
			return err
		}
		// A concurrent refresh would not block readers, but costs more.
		seconds, err := s.measureStatements(ctx, forShopViews("REFRESH MATERIALIZED VIEW %[1]s"))
		if err != nil {
			return fmt.Errorf("REFRESH: %w", err)
		}
		return report.Print(w, o.JSON, "REFRESH", "s", seconds)
	})
}

// shop is the database of one choice.
type shop struct {
	Choices
	database string
	conn     *pgx.Conn
	job      *program // nil unless Sabot is running
}

// inShop calls f with a new database.
func (o Choices) inShop(ctx context.Context, f func(*shop) error) (err error) {
	database, drop, err := createDatabase(ctx, o.Postgres)
	if err != nil {
		return fmt.Errorf("prepare PostgreSQL: %w", err)
	}
	defer func() { err = errors.Join(err, drop()) }()
	if err := execute(ctx, database, fmt.Sprintf(shopTables, o.Orders), "VACUUM ANALYZE", "CHECKPOINT"); err != nil {
		return fmt.Errorf("prepare PostgreSQL: %w", err)
	}
	conn, err := pgx.Connect(ctx, database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	// With the defaults, PostgreSQL would spend time on temporary files, compiling and parallel workers.
	const settings = "SET work_mem = '256MB'; SET jit = off; SET max_parallel_workers_per_gather = 0"
	if _, err := conn.Exec(ctx, settings); err != nil {
		return err
	}
	return f(&shop{Choices: o, database: database, conn: conn})
}

func (s *shop) measureTrigger(ctx context.Context) (shopCosts, error) {
	const table = "CREATE TABLE %[1]s AS %[2]s; ALTER TABLE %[1]s ADD PRIMARY KEY (%[3]s)"
	return s.measureInDatabase(ctx, forShopViews(table)+shopTrigger)
}

func (s *shop) measureIVM(ctx context.Context) (shopCosts, error) {
	return s.measureInDatabase(ctx, "CREATE EXTENSION pg_ivm;"+forShopViews("SELECT pgivm.create_immv('%[1]s', '%[2]s')"))
}

// measureInDatabase measures views that the given statements create, and that PostgreSQL keeps current.
func (s *shop) measureInDatabase(ctx context.Context, create string) (costs shopCosts, _ error) {
	build, err := s.measureStatements(ctx, create+"; ANALYZE by_region, by_customer, by_product")
	if err != nil {
		return costs, err
	}
	if costs, err = s.measureUpdates(ctx); err != nil {
		return costs, err
	}
	costs.build = build
	_, err = s.conn.Exec(ctx, forShopViews(`DO $$ BEGIN ASSERT NOT EXISTS (
		(SELECT %[3]s, n, cents FROM %[1]s EXCEPT ALL %[2]s) UNION ALL (%[2]s EXCEPT ALL SELECT %[3]s, n, cents FROM %[1]s)
	), '%[1]s differs from its query'; END $$`))
	return costs, err
}

func (s *shop) measureSabot(ctx context.Context) (costs shopCosts, err error) {
	dir, err := os.MkdirTemp("", "sabot-choices-")
	if err != nil {
		return costs, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	script := "CREATE MIRROR shop FROM (connector = 'postgres', url = '${PGURL}', create = true);\n" +
		forShopViews("CREATE MATERIALIZED VIEW %[1]s AS %[2]s")
	job, err := newProgram(s.Sabot, dir, script, s.database)
	if err != nil {
		return costs, err
	}
	var run process.Usage
	copying, err := s.measure(func() (err error) {
		_, run, err = process.Measure(job.command(ctx, "run", "--until-idle"))
		return err
	})
	if err != nil {
		return costs, err
	}
	if err := job.start(ctx); err != nil {
		return costs, err
	}
	defer func() { err = errors.Join(err, job.kill()) }()
	s.job = job
	if costs, err = s.measureUpdates(ctx); err != nil {
		return costs, err
	}
	costs.build = run.CPU + copying
	return costs, job.verify(ctx)
}

// measureUpdates changes random orders: one at a time at updateRate, and then 100 at a time without a pause.
func (s *shop) measureUpdates(ctx context.Context) (costs shopCosts, err error) {
	if err := s.update(ctx, s.Updates/100, 100); err != nil { // fills the caches
		return costs, err
	}
	if s.job != nil { // The compactions of the build must not count.
		if err := s.job.current.AwaitIdle(time.Second); err != nil {
			return costs, err
		}
	}
	perRow := func(statements, rows int) (float64, error) {
		seconds, err := s.measure(func() error { return s.update(ctx, statements, rows) })
		return seconds / float64(statements*rows), err
	}
	if costs.single, err = perRow(s.Updates, 1); err != nil {
		return costs, err
	}
	costs.bulk, err = perRow(s.Updates/10, 100)
	return costs, err
}

// update sends statements that change the given number of rows each, and waits until the views are current.
func (s *shop) update(ctx context.Context, statements, rows int) error {
	random := rand.New(rand.NewPCG(uint64(statements), uint64(rows)))
	ticker := time.NewTicker(time.Second / updateRate)
	defer ticker.Stop()
	ids := make([]int, rows)
	for range statements {
		if rows == 1 {
			<-ticker.C
		}
		for i := range ids {
			ids[i] = 1 + random.IntN(s.Orders)
		}
		if _, err := s.conn.Exec(ctx, "UPDATE orders SET cents = cents + 1 WHERE id = ANY ($1)", ids); err != nil {
			return err
		}
	}
	if s.job == nil {
		return nil
	}
	return s.job.exec(ctx, "SET max_staleness = 0", "SELECT count(*) FROM by_region")
}

func (s *shop) measureStatements(ctx context.Context, statements string) (float64, error) {
	return s.measure(func() error {
		_, err := s.conn.Exec(ctx, statements)
		return err
	})
}

// measure returns the CPU seconds that the server and a running job use during a call.
func (s *shop) measure(f func() error) (float64, error) {
	used := func() (float64, error) {
		server, err := process.FamilyCPUTime(int(s.conn.PgConn().PID()))
		if err != nil || s.job == nil {
			return server, err
		}
		job, err := s.job.current.CPUTime()
		return server + job, err
	}
	before, errBefore := used()
	err := f()
	after, errAfter := used()
	return after - before, errors.Join(errBefore, err, errAfter)
}
