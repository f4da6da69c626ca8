// Package rollout tests changes of running jobs, and outputs that stay open between short runs.
package rollout
