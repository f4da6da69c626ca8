// Package sim simulates the commit protocol in virtual time. Coordinators, workers, publishers, the
// garbage collector and a user who makes savepoints take turns, one atomic step at a time, over a
// bucket that loses and delays requests and answers.
//
// All decisions are made by the production code: coord.Machine, and Apply, Store, Ledger, Reading,
// Garbage, Collectable, Sweep, TakeOver, Restored, Cloned and Repartition of package checkpoint.
// Source lanes and checkpoints both get their watermarks from timers.Source.
// Only the work of the operators is simulated. State, exchanges and outputs hold row numbers and
// marks for fired windows, so that after every commit the whole state can be compared with the rows
// that the committed positions cover.
//
//	world         one history: its choices, its clock, the bucket, and the requests in flight
//	job           a job and its processes; a clone is a second job in the same world
//	coordinator,
//	worker, group,
//	person        actors; each call of turn does one small step
//	faulty        the bucket as the actors see it; fate.go decides what happens to a request
//	auditor       checks the invariants at each commit (audit) and at the end (final)
//
// A random history (TestSeeds) is a list of choices; the first decides how many faults there are.
// To replay a failing seed, pass -sim.seed. The history is then shrunk: choices are removed, or set
// to 0, as long as it fails in the same way. In a live history (TestLiveSeeds), splits also appear,
// end and disappear, in some cases before they have been read. In a history of invocations (TestInvocations), one
// process after the other runs the job for a while. Nothing keeps them apart, and each commits its term
// only with its first checkpoint.
//
// A scenario (TestScenarios) is a script that brings a job into one named case of the protocol. It
// fails if the case is not reached.
//
// Each rule of the protocol can be switched off by its name in rules.go. TestMutations does so for
// each rule, or for a set of rules that cover each other, and fails unless some history then
// violates an invariant. For the following rules no such history was found, because other rules
// cover them:
//
//   - The run in a report and in a claim. A fresh start has a new term, and its groups have no
//     predecessors, so the rules for terms and claims refuse the report or claim first. The run in
//     the names of outputs is needed: histories fail without it.
//   - The rule that a snapshot must be above the epoch at which its generation began, and the generation
//     in a request for a snapshot. Messages of one connection arrive in order, so a restarted group
//     never receives a request for its previous generation.
//   - The random id of a snapshot in a base. Terms, and numbers above all that a claim names, already
//     ensure that no two snapshots of a group that could be a base have the same number. The id still
//     shows which snapshot an answer is for, and distinguishes the base of a fresh start from any snapshot.
//   - The comparison of clips when a compaction is folded. Only a change of partitions narrows
//     clips, and then every group restarts and forgets its compactions.
//   - The term or the generation of a report alone. A takeover raises both, so each covers the
//     other. Histories fail without both.
//
// These cases are not simulated, but covered by other tests:
//
//	bit flips, short reads             objstore/fault TestReadsAreWrong, checkpoint TestFsck,
//	                                   objstate TestDamagedSegments, test TestDamagedState
//	a missing object                   internal/worker TestMissingObjects
//	CURRENT truncated or damaged       checkpoint TestDecodeManifestRefusesDamage, test TestBadManifest
//	CURRENT missing                    checkpoint TestCommitOfVanishedManifest
//	CURRENT of a newer format          checkpoint TestDecodeManifestOfNewerFormat,
//	                                   cmd/sabot TestNewerFormat
//	two processes on one file bucket   objstore/file TestProcessesRace and TestLead,
//	                                   test TestTwoProcesses (one of them is stopped)
//	a stopped candidate for a lease    objstore/lease TestCandidateThatWasStopped
//	input that has changed             test TestChangedJobIsRefused
//
// The simulation has no disk cache, and no split loses a part of its rows. The clocks of workers
// decide nothing. Those of coordinators jump forward but never back, because durations are measured
// with the monotonic clock.
package sim
