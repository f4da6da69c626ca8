// Package servers upgrades jobs whose state is partly in other systems: replication slots, binlogs,
// topics and tables. The last release runs each job until it is killed under load, and today's program
// resumes it. The results must be exact, and no table may be copied again.
package servers
