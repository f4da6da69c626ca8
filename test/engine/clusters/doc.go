// Package clusters runs jobs on a coordinator and workers in one process, and kills, freezes and
// rescales them. It also covers state that exceeds the memory, views, and the requests that a job
// sends.
package clusters
