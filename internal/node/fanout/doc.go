// Package fanout spreads a backlog over short-lived tasks, such as Lambda invocations. Tasks accept
// no connections and may not run at the same time, so a checkpoint runs as waves in which no task
// waits for another. A wave consists of all stages that are equally far from the sources; see
// checkpoint.Flow.Waves.
//
// Tasks use the cluster protocol. The invocation runs an ordinary coord.Driver, and a task runs an
// ordinary worker.Worker whose group is restricted to the stages of one wave. This package sits
// between them:
//
//	coord.Machine <─> slot <─ request, reply ─> session <─> worker.Worker
//
// A slot is a proxy for a worker and buffers the coordinator's messages. When the earlier waves
// have ended, they become the request of a task. Serve replays them to a new worker, and replies
// with the worker's messages. Watch decides when to fan out, and Run drives the checkpoints.
//
// # Invariants
//
//   - Every task starts from the committed manifest and takes part in exactly one checkpoint.
//   - One reply is accepted for each slot and checkpoint, and later waves see only its shuffle
//     objects. A task may therefore run twice, even if user code is not deterministic.
//   - Run ends the generation before it returns, which makes the objects of failed tasks
//     collectable.
//   - A task cannot fail the job. If tasks keep failing, Run gives up, and the invocation continues
//     alone. If the error is real, the invocation then encounters it too.
//
// The package knows no cloud service. Package lambda provides the Invoker.
package fanout
