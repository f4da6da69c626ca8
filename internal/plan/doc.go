// Package plan describes a job as data: a graph of operators with their options and expressions. Go
// programs and SQL produce an outline, from which package planner builds the typed plan that the
// engine executes. A plan is stored with the state of its job, and a restarted job is compared with
// it: Plan.Fingerprint decides whether they are the same, and Diff lists the differences.
//
// Connectors and functions are attached to the nodes, but are not part of the data.
package plan
