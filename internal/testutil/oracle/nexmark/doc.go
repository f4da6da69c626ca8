// Package nexmark computes the results of the Nexmark queries in the plainest way: it reads all
// events into memory, and each query is a loop over them, with maps and sorting. It shares no code with
// the engine and none with the generator.
//
//	problem, err := nexmark.Check("q5", eventsDir, outputDir)
//
// Check compares the published files with the expected rows, whatever form a changelog has. Queries
// lists the queries with the columns of their results.
package nexmark
