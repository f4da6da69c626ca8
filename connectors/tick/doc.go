// Package tick is a source that produces a row at each time of a schedule, for periodic tasks:
//
//	job.Source("nightly", tick.Source{Cron: "30 2 * * *", TimeZone: "Europe/Berlin"})
//
// A row has one column, at, which is the scheduled time and not the time of delivery. A position is
// an instant, in microseconds since 1970: all ticks up to it have been read. Rows therefore depend
// only on the schedule, and a job reads each tick exactly once, in order, and never early.
//
// No tick is skipped. The ticks that fell due while a job was down are produced when it resumes.
// The package does not start a job: on Lambda, a tick waits for the next invocation.
package tick
