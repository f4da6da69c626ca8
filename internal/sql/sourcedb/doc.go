// Package sourcedb binds the views, functions, enums and domains of a mirrored database.
//
// A mirror lists these objects as text, and the plan stores that text. A statement parses only the
// definitions that it names. The binder inlines them, so they become part of the statement's
// identity, and a view is built again when one of them changes.
//
// # Invariants
//
// Any user of the database may have written a definition. It is therefore bound in a catalog of its own:
//
//   - It sees only the objects of its database: no file, and no table or function of the job's script.
//   - It reads tables through the statement, so grants and excluded columns apply.
//   - It reads only the relations that its owner may read in full.
//   - A function or type that is created later does not change the meaning of a stored statement.
//
// Each name, operator and cast means what it means in the database, or the statement fails. An object that
// cannot be used therefore remains a candidate, and refuses the statements that choose it.
//
// The package does no I/O, and no definition ever runs in the database.
package sourcedb
