// Package sim tests the commit protocol by deterministic simulation, in the style of FoundationDB
// (Zhou et al., SIGMOD 2021). Coordinators, workers and a user run one atomic step at a time, in
// virtual time, over a bucket that loses and delays requests and responses.
//
// All decisions come from production code: coord.Machine, package checkpoint and timers.Source.
// Only the operators are simulated. State, exchanges and outputs hold row numbers and markers for
// fired windows, so after every commit they can be compared with the rows that the committed source
// positions cover.
//
//	world         one history: its random choices, clock, bucket and in-flight requests
//	job           a job and its processes; a clone is a second job in the same world
//	coordinator,
//	worker, group,
//	user          actors; each call of runStep does one step
//	faultyBucket  the bucket as the actors see it; see faults.go
//	auditor       checks the invariants at each commit and at the end
//
// A random history (TestSeeds) is a sequence of choices, the first of which sets the fault rate. To
// replay and shrink a failing seed, pass -sim.seed. In TestLiveSeeds, splits also appear, end and
// disappear, sometimes unread. In TestInvocations, short-lived processes run the job without a
// lease, as on Lambda. TestScenarios scripts named protocol cases, and fails if a case is not
// reached.
//
// # Mutation testing
//
// Each rule in rules.go can be disabled. TestMutations disables each rule, or each set of mutually
// redundant rules, and expects some history to violate an invariant. The following checks are
// redundant, and no such history is known:
//
//   - The run in reports and claims. A fresh start has a new term and groups without predecessors,
//     so the term and claim checks reject them first. Output names do need the run.
//   - A snapshot's number exceeding the epoch at which its generation began, and the generation in
//     snapshot requests. Connections are FIFO, so a restarted group never receives a stale request.
//   - The random ID of a base snapshot. Terms and claims already make the numbers of all possible
//     bases unique. The ID still matches responses to snapshots, and identifies a fresh start.
//   - The comparison of bounds when a compaction is applied. Only repartitioning narrows bounds,
//     and it restarts all groups, which discards their compactions.
//   - Either the term or the generation of a report, since a takeover raises both.
//
// # Limits
//
// The simulation has no disk cache, and splits are never partially truncated. Worker clocks affect
// no decision. Coordinator clocks jump only forward, because durations use the monotonic clock.
// Corrupt or missing objects, file locks, leases and changed input are tested elsewhere; see
// "Failure cases" in docs/architecture.md.
package sim
