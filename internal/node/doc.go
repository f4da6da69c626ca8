// Package node has the roles in which a process runs a job. A role is a struct of settings, which
// its Run method does not change:
//
//	Standalone    a coordinator and a worker, connected in memory
//	Coordinator   leads a cluster, or waits as a standby
//	Worker        works for the coordinator of a cluster
//	Invocation    like Standalone, but within a deadline, and never as a standby; it may fan out
//	Task          does a share of the work of an invocation that has fanned out
//
// The roles share these parts, and pass them what differs:
//
//	host       the open job and bucket; every role has one
//	activity   what the process is running, for its telemetry and health checks
//	candidate  wins the leader election
//	admission  replaces candidate for an invocation
//	starter    obtains the first manifest from package startup, and waits through outages
//	leader     runs terms: a start, and then the coordinator's driver until it ends
//	recorder   stores the job's failures and outages in the bucket
//	supervisor keeps a process with clients alive after a failure, and starts the job again
//	executor   creates workers, and reads their state through the disk cache
//
// The settings must be valid and complete, because package run validates the options and supplies
// the defaults. This package knows neither the job builder nor the command line.
//
// Each role is a type of its own, so that one function shows its whole life, and no role carries
// the state of another. In exchange, a new option must be added both to run.Options and to the
// settings of the roles that use it.
package node
