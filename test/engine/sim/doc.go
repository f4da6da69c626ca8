// Package sim tests the commit protocol by deterministic simulation, in the style of FoundationDB
// (Zhou et al., SIGMOD 2021). Coordinators, workers and a user run one atomic step at a time, in
// virtual time, over a bucket that loses and delays requests and responses.
//
// All decisions come from production code: coord.Machine, package checkpoint and timers.Source.
// Only the operators are simulated. State, shuffle objects and outputs hold row numbers and markers
// for fired windows. After every commit, state and outputs must be exactly the result over the rows
// that the committed source positions cover, and all partitions of a stage must have the same
// watermarks. Once the faults have ended, no checkpoint may time out.
//
//	world         one history: its random choices, clock, bucket and in-flight requests
//	job           a job and its processes; a clone is a second job in the same world
//	coordinator,
//	worker, group,
//	user          actors; each call of runStep does one step
//	outbox, inbox a group's model of package exchange: notices, credits and barrier alignment
//	faultyBucket  the bucket as the actors see it; see faults.go
//	auditor       checks the invariants at each commit and at the end
//
// A random history (TestSeeds) is a sequence of choices, the first of which sets the fault rate. To
// replay and shrink a failing seed, pass -sim.seed. In TestLiveSeeds, splits also appear, end and
// disappear, sometimes unread. In TestInvocations, short-lived processes run the job without a
// lease, as on Lambda. In TestLoggedSeeds, a follower reads the log of a view. In TestEditedSeeds,
// edits rebuild a view, whose readers must see its old rows until one commit shows all new ones. In
// TestInlinedSeeds, histories of all these kinds keep small snapshots inside the manifest. In
// TestSyncedSeeds, clients ask any coordinator for a sync, whose answer must show all earlier
// input. TestScenarios scripts named protocol cases, and fails if a case is not reached.
//
// # Mutation testing
//
// Each rule in rules.go can be disabled. TestMutations disables each rule, or each set of mutually
// redundant rules, and expects some history to violate an invariant. The following checks are
// redundant, and no such history is known:
//
//   - The run in reports. A job that starts over has a new term and generation, which reject them
//     first. Output names do need the run.
//   - The generation in snapshot requests. Connections are FIFO, so a restarted group never
//     receives a stale request.
//   - The comparison of bounds when a compaction is applied. Only repartitioning narrows bounds,
//     and it restarts all groups, which discards their compactions.
//   - Either the term or the generation of a report, since a takeover raises both.
//
// Two rules of coord.Machine are optimizations, so they are asserted but have no mutation:
//
//   - New splits wait for the open checkpoint. Otherwise its barriers could summarize different
//     splits, and the watermark would stall until the next checkpoint; see AnyVersion.
//   - A planned restart takes a checkpoint first. Otherwise it would repeat work, as a crash does.
//
// # Limits
//
// The simulation has no disk cache, and splits are never partially truncated. Worker clocks affect
// no decision. Coordinator clocks jump only forward, because durations use the monotonic clock.
// Workers report no load, so none is evicted for being slow. Corrupt or missing state, file locks,
// leases and changed input are tested elsewhere; see "Failure cases" in
// docs/internals/architecture.md.
//
// A zombie can upload after the coordinator's last listing. The final check for garbage therefore
// sweeps first. Announced shuffle objects must be released without a sweep.
package sim
