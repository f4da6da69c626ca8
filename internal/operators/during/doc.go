// Package during keeps expressions of the wall clock up to date; see plan.DuringSpec. It
// generalizes Materialize's temporal filters to any step function of the clock.
//
// Each distinct row is stored with its stamp and with the time of its next step, for which it has a
// timer. The work therefore follows the rows that change, and none is done in between. The operator
// does not invert expressions to find that time. It evaluates them in a binary search, for a batch
// of rows at once, so the result agrees with the kernel to the microsecond.
//
// # Invariants
//
//   - A retraction carries the stored stamp of its insert, whatever the clock of this machine
//     shows.
//   - A row is replaced within one call, so no checkpoint contains both versions, or neither.
//   - A row without further steps is stored only if it is visible and may be retracted.
//
// # Rationale
//
// A join with a row that holds now() would be simpler, but would change every result at every tick,
// so the job would never be idle. Solving comparisons symbolically instead of searching does not
// scale to time zones and months.
package during
