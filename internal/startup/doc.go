// Package startup decides how a process starts a job: as a new run, from its last checkpoint, with
// a changed plan, or not at all. It returns the first manifest of the process, which the
// coordinator commits.
//
// # Attempts
//
// [ReadStart] reads the manifest and the requests, and [Begin] is one loop over an [Attempt]. Each
// attempt derives an [Intent] from the [Flags] of the process, decides and acts. If it fails,
// [Attempt.After] refuses a request, undoes one or sets a result aside. So no request can keep the
// job from running. The first manifest records the outcomes of the requests along with their
// effect.
//
// # Healing
//
// Whatever can be computed again from its sources is computed again. What cannot is set aside with
// a savepoint of its state, and waits for consent. [Containment] makes that decision from what a
// result reads, never from who has created it. Only an edit of the program can be a mistake for
// which a start is refused.
//
// # Deciding
//
// [Decide] is a pure function of [Facts] and [Intent]. Which facts it needs depends on its earlier
// conclusions: SQL must be resolved before its sources are known, and only an edit shows which
// input must still exist. If a fact is missing, Decide therefore returns a [Need], and [Gather]
// adds the answer to the facts:
//
//	d := Decide(facts, intent)
//	for d.Needs != nil {
//		err := Gather(ctx, env, d.Needs, &facts)
//		d = Decide(facts, intent)
//	}
//
// Gather changes neither the job's state nor a destination, so a refusal of Decide leaves nothing
// behind. The start of an unchanged job binds its plan only in the last round.
//
// # Acting
//
// A [Decision] lists the actions that must precede the commit. Three functions interpret it:
//
//	Apply      performs them: checks sinks, lists splits and claims destinations
//	Check      reports the problems that they would meet, for the check command
//	Rehearse   only asks whether the job can resume, for plan --diff and before a takeover
//
// While a term runs, its [Amender] settles the requests and listings that need no start.
//
// The package does not elect a leader, retry through an outage or run the job.
//
// # Rationale
//
// Decide keeps no state between calls, so it reads from top to bottom, unlike a state machine, and
// its rules are tested as data, without a bucket. The files in testdata also show the attempts that
// follow each kind of request and failure. Package edit decides which state a changed plan keeps.
package startup
