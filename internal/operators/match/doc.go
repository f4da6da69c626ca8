// Package match implements row pattern recognition, which is MATCH_RECOGNIZE in SQL:2016.
//
// A pattern compiles to an [Automaton] whose transitions are in the standard's order of preference.
// A search runs it over the rows of one key as a Pike VM; see Russ Cox, "Regular Expression
// Matching: the Virtual Machine Approach". A match is final when no thread of higher priority is
// alive.
//
// A search does no I/O and evaluates no expressions. The matcher does that for the searches of many
// keys at once: conditions on single rows become one bit for each row and variable, and the others
// are evaluated for all threads that wait for them, from the registers of these threads.
//
// Two operators give rows to the searches:
//
//   - streaming handles append-only input in event time. It passes on the rows that are behind the
//     watermark, and deletes those before the earliest undecided start.
//   - updating handles all other input, and stores all rows. It searches the old and the new rows
//     from the last mark before a change until both searches agree again, and emits the difference.
//
// # State
//
//	both       NAME         rows in order, with counts; see rowstore.Sorted
//	streaming  NAME.keys    where the search of a key resumes
//	           NAME.timers  the times at which keys can make progress
//	updating   NAME.marks   where a search resumes, every few dozen rows
//
// Threads are never stored. The rows of an undecided match must fit into memory.
//
// # Invariants
//
//   - Rows are totally ordered (see rowstore.Order), so results do not depend on arrival order.
//   - The outcome for a start depends only on the rows, never on where the search began.
//   - A condition fails a match only if a backtracking matcher would have evaluated it.
//
// # Rationale
//
// Storing the automaton's threads, as Flink does, would make them part of the stored format, and
// could not take back a retracted row. Without them, a restart searches the undecided rows again.
package match
