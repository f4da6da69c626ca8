// Package nexmark is a test oracle for the Nexmark queries. It loads all events into memory and
// evaluates each query with plain loops, maps and sorting. It shares no code with the engine or the
// generator.
//
//	problem, err := nexmark.Check("q5", eventsDir, outputDir)
//
// Check materializes any changelog before it compares rows. Queries lists each query's result
// schema.
package nexmark
