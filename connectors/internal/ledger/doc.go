// Package ledger derives the row changes that a database's log implies but does not list, such as
// cascading deletes.
//
// A destination and the job's operators take only upserts and deletes by key. So the reader of such
// a table keeps a ledger of the rows that it has returned, in its connectors.State. One mechanism
// then serves all cases: find the rows that match a predicate, change them in the ledger, and
// return them by key.
//
//	a foreign key's action   rows with the parent's old key     Ledger.Apply, cascade.go
//	a dropped partition      rows within its bounds             Ledger.DeleteWhere, Ledger.Scan
//	a table without a key    one row with the logged values     Ledger.Apply, multiset.go
//
// A table for which none of these can happen stores nothing.
//
// A cascade may pass through other tables. The ledger of a table then also stores the keys of those
// tables, so that it does not depend on whether or how far those tables have been copied.
//
// # State
//
// A row's id is its encoded key, or a serial number if its table has no key.
//
//	key                          suffix   value
//	'r' table id                          the stored columns of a row
//	'f' foreign-key weights      id                                     an index of children
//	'm' table digest-of-row      id                                     an index of equal rows
//	's'                          number   a change, see Spool
//
// Other keys are left to the connector. Each stored value is tagged with a hash of its column's
// name, so stored rows survive a new nullable column and another order of columns.
//
// # Invariants
//
//   - Writes of rows with a key are blind. An index of children may therefore have stale entries,
//     and each is checked against its row.
//   - A cascade changes children before their parent. If it is interrupted at Ledger.Yield,
//     applying the same change again completes it.
package ledger
