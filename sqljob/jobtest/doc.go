// Package jobtest tests a SQL job against files in the format of sqllogictest. It implements the
// command sabot test, and docs/write/testing.md describes the files. A Go program whose SQL calls
// its own functions can use it in a test:
//
//	job := jobtest.Job{File: "job.sql", Text: script, Connectors: all.Connectors()}
//	passed, err := job.Test(t.Context(), "job.slt", t.Output())
//
// The job has its real plan and runs on the real engine, with a bucket in memory. Only its
// connectors are replaced, by fakes with the same capabilities. The statements of a test change the
// tables of a SQL session. After each record, the differences are appended to the logs of the fake
// sources, and the job resumes from its checkpoint and runs until it is idle. The clock stands
// still meanwhile, so results do not depend on timing.
//
// The package does not test formats or connections. The job's functions run, unless the test
// creates others with their names.
//
// A SQL session could maintain the views more cheaply, but it plans queries differently from a job,
// and has no watermarks or sinks. The fake sources report no sizes, so joins may be ordered
// differently than in production.
package jobtest
