// Package external implements the operators that call functions which may block, such as Python
// code or a service. Both replace a column of encoded arguments with the answers, and block their
// lane meanwhile.
//
// The operator of [CallKind] has no state. It serves append-only rows and immutable functions.
//
// The operator of [MemoKind] serves changelogs, in which a retraction must get the answer that its
// insert got. It is memoization with reference counts:
//
//	arguments -> rows, answer, failure
//
// # Invariants
//
//   - The function is called only for arguments without an entry.
//   - Failures are stored too. Otherwise a row might be retracted that has never been emitted.
//   - An entry is deleted only at a barrier, and only if its count is zero. Between barriers, a
//     retraction may overtake its insert, so zero does not yet mean that no row uses the answer.
//
// # Rationale
//
// The memo is keyed by the bytes of the arguments. A lookup join would merge equal keys such as 1.0
// and 1.00, which a function can tell apart. Answers belong to one call site, so a view that is
// rebuilt calls the function again.
package external
