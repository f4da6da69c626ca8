package operator

import "fmt"

// Limit limits the results of a window to those that can be among the first n in an order. The operator behind
// the window would drop the others. Each lane applies the limit to its own keys, so most results are neither
// built nor sent to another lane.
type Limit struct {
	N          int
	By         string // an aggregate of the window
	Descending bool
}

// String describes the limit.
func (b *Limit) String() string {
	order := ""
	if b.Descending {
		order = " desc"
	}
	return fmt.Sprintf("the top %d of each window by %s%s", b.N, b.By, order)
}
