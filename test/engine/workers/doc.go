// Package workers tests how a worker publishes the outputs of whole jobs.
package workers
