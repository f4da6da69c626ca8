package tpcc

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/jackc/pgx/v5"
)

const districts = 10 // of each warehouse

// A terminal sends the transactions of TPC-C, one statement at a time like an application.
type terminal struct {
	size
	conn   *pgx.Conn
	random *rand.Rand
}

// A transaction belongs to a district of a warehouse. After an error, it skips all statements.
type transaction struct {
	*terminal
	tx   pgx.Tx
	w, d int
	err  error
}

// mix has the share of each transaction in percent.
var mix = []struct {
	percent int
	run     func(*transaction, context.Context)
}{
	{45, (*transaction).newOrder},
	{43, (*transaction).payment},
	{4, (*transaction).orderStatus},
	{4, (*transaction).delivery},
	{4, (*transaction).stockLevel},
}

// errUnknownItem rolls back an order, as TPC-C requires for one in a hundred.
var errUnknownItem = errors.New("the item does not exist")

// transact runs one random transaction.
func (t *terminal) transact(ctx context.Context) error {
	kind := 0
	for n := t.random.IntN(100); n >= mix[kind].percent; kind++ {
		n -= mix[kind].percent
	}
	err := pgx.BeginFunc(ctx, t.conn, func(tx pgx.Tx) error {
		x := &transaction{terminal: t, tx: tx, w: t.uniform(1, t.warehouses), d: t.uniform(1, districts)}
		mix[kind].run(x, ctx)
		return x.err
	})
	if errors.Is(err, errUnknownItem) {
		return nil
	}
	return err
}

func (t *terminal) uniform(low, high int) int { return low + t.random.IntN(high-low+1) }

// skewed returns a number from 1 to n. The bitwise OR of two uniform numbers makes some much more likely.
func (t *terminal) skewed(n int) int { return (t.random.IntN(n/8+1)|t.random.IntN(n))%n + 1 }

// sometimesRemote returns the transaction's warehouse or, in some percent of the calls, a random one.
func (x *transaction) sometimesRemote(percent int) int {
	if x.random.IntN(100) < percent {
		return x.uniform(1, x.warehouses)
	}
	return x.w
}

// exec runs a statement, and discards its rows.
func (x *transaction) exec(ctx context.Context, sql string, args ...any) {
	if x.err == nil {
		_, x.err = x.tx.Exec(ctx, sql, args...)
	}
}

// number runs a statement that returns one integer. It returns 0 if there is no row.
func (x *transaction) number(ctx context.Context, sql string, args ...any) (n int) {
	if x.err != nil {
		return 0
	}
	if err := x.tx.QueryRow(ctx, sql, args...).Scan(&n); !errors.Is(err, pgx.ErrNoRows) {
		x.err = err
	}
	return n
}

// findCustomer picks a customer by number or, more often, as the middle one of those with a last name.
func (x *transaction) findCustomer(ctx context.Context, w int) int {
	if x.random.IntN(100) < 40 {
		return x.skewed(x.customers)
	}
	return x.number(ctx, `SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY customer) FROM customer
		WHERE w = $1 AND d = $2 AND last_name = $3`, w, x.d, fmt.Sprint("name ", x.skewed(x.customers/3)-1))
}

// newOrder enters an order, and takes its items from the stock.
func (x *transaction) newOrder(ctx context.Context) {
	customer, lines, mistyped := x.skewed(x.customers), x.uniform(5, 15), x.random.IntN(100) == 0
	x.exec(ctx, `SELECT tax, discount, last_name, bad_credit FROM warehouse JOIN customer USING (w)
		WHERE w = $1 AND d = $2 AND customer = $3`, x.w, x.d, customer)
	o := x.number(ctx, `UPDATE district SET next_order = next_order + 1 WHERE w = $1 AND d = $2
		RETURNING next_order - 1`, x.w, x.d)
	x.exec(ctx, `INSERT INTO orders VALUES ($1, $2, $3, $4, localtimestamp, NULL, $5)`, x.w, x.d, o, customer, lines)
	x.exec(ctx, `INSERT INTO new_order VALUES ($1, $2, $3)`, x.w, x.d, o)
	for n := 1; n <= lines; n++ {
		item, supply, quantity := x.skewed(x.items), x.sometimesRemote(1), x.uniform(1, 10)
		if mistyped && n == lines {
			item = x.items + 1
		}
		cents := x.number(ctx, `SELECT (100 * price)::int FROM item WHERE item = $1`, item)
		if cents == 0 && x.err == nil {
			x.err = errUnknownItem
		}
		// A stock that would fall below ten is refilled.
		x.exec(ctx, `UPDATE stock SET quantity = quantity - $3 + CASE WHEN quantity - $3 < 10 THEN 91 ELSE 0 END,
			ytd = ytd + $3, order_count = order_count + 1 WHERE w = $1 AND item = $2`, supply, item, quantity)
		x.exec(ctx, `INSERT INTO order_line SELECT $1, $2, $3, $4, item, w, NULL, $7, $8::int / 100.0, info
			FROM stock WHERE item = $5 AND w = $6`, x.w, x.d, o, n, item, supply, quantity, quantity*cents)
	}
}

// payment credits a customer, who may belong to another warehouse.
func (x *transaction) payment(ctx context.Context) {
	cents, home := x.uniform(100, 500_000), x.sometimesRemote(15)
	x.exec(ctx, `UPDATE warehouse SET ytd = ytd + $2::int / 100.0 WHERE w = $1`, x.w, cents)
	x.exec(ctx, `UPDATE district SET ytd = ytd + $3::int / 100.0 WHERE w = $1 AND d = $2`, x.w, x.d, cents)
	customer := x.findCustomer(ctx, home)
	x.exec(ctx, `UPDATE customer SET balance = balance - $4::int / 100.0, paid = paid + $4 / 100.0,
		payments = payments + 1, notes = CASE WHEN bad_credit THEN left($4 || ' ' || notes, 500) ELSE notes END
		WHERE w = $1 AND d = $2 AND customer = $3`, home, x.d, customer, cents)
	x.exec(ctx, `INSERT INTO history (w, d, customer, paid_at, amount)
		VALUES ($1, $2, $3, localtimestamp, $4::int / 100.0)`, home, x.d, customer, cents)
}

// orderStatus reads a customer's last order.
func (x *transaction) orderStatus(ctx context.Context) {
	o := x.number(ctx, `SELECT o FROM orders WHERE w = $1 AND d = $2 AND customer = $3 ORDER BY o DESC LIMIT 1`,
		x.w, x.d, x.findCustomer(ctx, x.w))
	x.exec(ctx, `SELECT item, quantity, amount, delivered FROM order_line WHERE w = $1 AND d = $2 AND o = $3`,
		x.w, x.d, o)
}

// delivery delivers the oldest open order of each district, and charges its customer.
func (x *transaction) delivery(ctx context.Context) {
	carrier := x.uniform(1, 10)
	for d := 1; d <= districts; d++ {
		o := x.number(ctx, `DELETE FROM new_order WHERE w = $1 AND d = $2
			AND o = (SELECT min(o) FROM new_order WHERE w = $1 AND d = $2) RETURNING o`, x.w, d)
		if o == 0 {
			continue
		}
		customer := x.number(ctx, `UPDATE orders SET carrier = $4 WHERE w = $1 AND d = $2 AND o = $3
			RETURNING customer`, x.w, d, o, carrier)
		x.exec(ctx, `WITH lines AS (UPDATE order_line SET delivered = localtimestamp
				WHERE w = $1 AND d = $2 AND o = $3 RETURNING amount)
			UPDATE customer SET balance = balance + (SELECT sum(amount) FROM lines), deliveries = deliveries + 1
			WHERE w = $1 AND d = $2 AND customer = $4`, x.w, d, o, customer)
	}
}

// stockLevel counts the scarce items of a district's last 20 orders.
func (x *transaction) stockLevel(ctx context.Context) {
	next := x.number(ctx, `SELECT next_order FROM district WHERE w = $1 AND d = $2`, x.w, x.d)
	x.exec(ctx, `SELECT count(DISTINCT item) FROM order_line JOIN stock s USING (w, item)
		WHERE w = $1 AND d = $2 AND o >= $3 AND s.quantity < $4`, x.w, x.d, next-20, x.uniform(10, 20))
}
