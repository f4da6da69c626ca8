// Package fanout runs invocations that spread their backlog over tasks, with faults.
package fanout
