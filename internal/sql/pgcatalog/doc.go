// Package pgcatalog provides pg_catalog and information_schema as PostgreSQL 15 defines them.
//
// The folder "recorded" contains the output of a real server: the columns of all system tables and
// views, the signatures of all functions, and built-in objects such as types. TestRecorded compares
// it with a server, and writes it again with -record. The code adds only the rows of Sabot's own
// objects, so a table for something that Sabot lacks is empty.
//
// A table is built when a statement names it. A function expands to an expression, mostly a lookup
// in a constant table; its recorded signature converts the arguments and the result.
//
// # Invariants
//
//   - Every schema, enum, comment and dependency follows from Catalog.List. A relation that the
//     list omits leaves no trace.
//   - The OID of such an object is a hash of its name, so it is the same in every statement.
//   - The session's user owns everything. The catalog shows no other users or sessions.
//
// # Rationale
//
// Catalog queries run on the ordinary planner. Matching their text would break, because each
// version of a client sends different queries. Running Postgres' own definitions of the system
// views would plan dozens of joins for each query.
package pgcatalog
