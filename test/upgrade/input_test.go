package upgrade

import (
	"fmt"
	"strings"
	"time"
)

// The input of the recorded jobs arrives in three steps. A recording has read the first two, so it
// depends on all the functions in this file.

// order is a row of the table orders.
type order struct {
	id, store, cents, rate, note int
}

// orderAfter returns the row of an order after a step, and whether it exists.
func orderAfter(id, step int) (order, bool) {
	if step < 0 || id >= 400+50*step || (step > 0 && id%11 < step) {
		return order{}, false
	}
	version := 0
	if id%3 == 0 {
		version = step
	}
	return order{id, id * 7 % 10, (id*37 + version*211) % 1000, id % 4, (id + version) % 23}, true
}

// ordersAfter returns the rows of the table orders after a step.
func ordersAfter(step int) (orders []order) {
	for id := range 500 {
		if o, ok := orderAfter(id, step); ok {
			orders = append(orders, o)
		}
	}
	return orders
}

// orderJSON returns the row of an order after a step, or "null".
func orderJSON(id, step int) string {
	o, ok := orderAfter(id, step)
	if !ok {
		return "null"
	}
	return fmt.Sprintf(`{"id":%d,"store":%d,"cents":%d,"rate":%d.5,"note":"a note on order %d"}`,
		o.id, o.store, o.cents, o.rate, o.note)
}

// storeJSON returns the row of a store after a step, or "null".
func storeJSON(id, step int) string {
	if step < 0 || id >= 9 || id == 8-step {
		return "null"
	}
	return fmt.Sprintf(`{"id":%d,"region":"region %d","size":%d}`, id, (id+id%2*step)%3, id)
}

// changesJSON returns the Debezium events of a step.
func changesJSON(rowJSON func(id, step int) string, step int) string {
	var events strings.Builder
	for id := range 500 {
		before, after, op := rowJSON(id, step-1), rowJSON(id, step), "u"
		switch {
		case before == after:
			continue
		case before == "null":
			op = "c"
		case after == "null":
			op = "d"
		}
		fmt.Fprintf(&events, `{"op":%q,"before":%s,"after":%s}`+"\n", op, before, after)
	}
	return events.String()
}

// visitsJSON returns the visits of a step.
func visitsJSON(step int) string {
	var visits strings.Builder
	for n := 200 * step; n < 200*(step+1); n++ {
		at := time.Date(2026, 1, 1, 0, 0, 5*n, 0, time.UTC).Format(time.RFC3339)
		fmt.Fprintf(&visits, `{"store":%d,"who":"guest %d","at":%q}`+"\n", n%4, n%13, at)
	}
	return visits.String()
}

// deliver writes the files of a step.
func (s shop) deliver(step int) {
	s.T.Helper()
	s.Write(fmt.Sprintf("in/orders/%d.jsonl", step), changesJSON(orderJSON, step))
	s.Write(fmt.Sprintf("in/stores/%d.jsonl", step), changesJSON(storeJSON, step))
	s.Write(fmt.Sprintf("in/visits/%d.jsonl", step), visitsJSON(step))
}

// totalsAfter returns the sum of the orders of each store after a step, as [shop.query] prints it.
func totalsAfter(step int) string {
	var sums [10]int
	for _, o := range ordersAfter(step) {
		sums[o.store] += o.cents
	}
	var rows strings.Builder
	for store, cents := range sums {
		fmt.Fprintf(&rows, "%d,%d\n", store, cents)
	}
	return rows.String()
}
