// Package clientview applies the statements with which clients create, rename and drop views
// and schemas to the script of a job. Package request carries them to the job. See ADR 368.
//
// A SQL server calls [Apply] to check a statement early. The job calls it again when it starts, and
// compiles the resulting script.
//
// # Invariants
//
//   - The manifest is the only catalog. The log holds requests, never views.
//   - The job does not trust a request, so Apply accepts only statements about client views.
//
// The package binds only the names of client views. Package sqljob binds the rest of a query, and
// refuses files and other privileges there.
package clientview
