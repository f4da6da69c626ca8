// Package reference generates the lists of connector options and functions in docs/reference.
// Its tests fail if a file is stale, and rewrite it with -update.
//
// The generator reads the source code, so programs carry no documentation strings. An option's type
// follows from its destination in option.Fields, or from the methods of option.Value that its
// function calls. Its meaning is the comment above its entry, or else the comment of the struct
// field that it sets.
package reference
