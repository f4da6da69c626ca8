// Package rewrite replaces stored data before a process commits its first manifest. It converts
// state and in-flight rows for a changed job.
//
// A Rewriter only adds objects, and edits a manifest that is not committed yet. After a crash or a
// lost race, the previous manifest is intact, and a later term collects the new objects.
package rewrite
