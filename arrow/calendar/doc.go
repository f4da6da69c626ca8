// Package calendar implements time zones, calendar arithmetic and the alignment of windows.
//
// All times are int64 microseconds since 1970 in the proleptic Gregorian calendar. An instant
// counts from midnight UTC. A local time counts from midnight on a wall clock, so it names an
// instant only together with a Zone.
//
// # Zone database
//
// Zones come only from the IANA database that is embedded in this package. The standard library
// prefers the host's files even if time/tzdata is linked, so two workers of a job could disagree.
// To update the database from the Go toolchain, run go generate.
package calendar
