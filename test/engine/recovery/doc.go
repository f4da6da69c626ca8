// Package recovery tests how a job handles bad records and damaged buckets, and the commands that
// check, save and repair a job.
package recovery
