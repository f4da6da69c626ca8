package sim

// Rules is the set of protocol rules that a history disables. The zero value disables none.
type Rules map[string]bool

// The mutations. Each value names a rule, and each comment describes the protocol without that
// rule.
const (
	// NoBase: a report is applied regardless of its base.
	NoBase = "base snapshot"
	// NoGeneration: a report is applied regardless of its generation.
	NoGeneration = "generation"
	// NoSince: a snapshot may be numbered below the epoch at which its generation began.
	NoSince = "snapshot above the generation's start"
	// NoRequestGeneration: a group takes snapshots requested from its previous generation.
	NoRequestGeneration = "generation of a request"
	// NoSnapshotID: a base is identified by its number alone.
	NoSnapshotID = "identity of a snapshot"
	// NoRun: reports of earlier runs are applied.
	NoRun = "run"
	// HalfReport: some reports are partially applied.
	HalfReport = "whole report"
	// NoTerm: the terms of a report and of its objects are ignored.
	NoTerm = "term"
	// NoFloor: snapshots, compactions and objects below the floor are accepted.
	NoFloor = "floor"
	// SilentHolds: a group with nothing new holds the floor at its last snapshot.
	SilentHolds = "floor above silent groups"
	// NoRestart: a group that was refused or declared dead continues without a restart.
	NoRestart = "restart of refused groups"
	// AnyClaim: any claim is accepted after a takeover.
	AnyClaim = "claims"
	// NoRowBounds: a reader accepts rows outside its partitions.
	NoRowBounds = "rows bounded by the partition"
	// ForgetsRead: a restarted group reads all exchanges again.
	ForgetsRead = "positions of readers"
	// WideBounds: repartitioning widens each reference to its whole partition.
	WideBounds = "bounds"
	// IgnoreBounds: compactions also merge rows outside the bounds of their inputs.
	IgnoreBounds = "compaction within bounds"
	// AlwaysBottom: compactions drop deletes even above older rows.
	AlwaysBottom = "tombstones above older rows"
	// AppendCompact: the output of a compaction becomes the newest reference.
	AppendCompact = "compaction keeps its place"
	// TornOutputs: only the first output of a compaction is used.
	TornOutputs = "all outputs of a compaction"
	// NoInputCheck: a compaction is accepted after its inputs have been replaced.
	NoInputCheck = "compaction's inputs"
	// MixPeriods: a segment may hold rows of several periods.
	MixPeriods = "pure periods"
	// AmbiguousDone: an unacknowledged commit counts as successful.
	AmbiguousDone = "reading back"
	// OtherBytes: an unacknowledged commit is retried with a different nonce.
	OtherBytes = "same bytes"
	// OwnNonce: a coordinator does not recognize its own commit.
	OwnNonce = "own nonce"
	// RebaseOn412: after a 412, a commit is applied on top of the newer manifest.
	RebaseOn412 = "412 deposes the coordinator"
	// SweepAll: a sweep deletes every object that the manifest does not name.
	SweepAll = "term and floor of garbage"
	// EarlySweep: a process deletes objects before it has committed its takeover.
	EarlySweep = "no deletes before the first commit"
	// NoPins: objects that only a pin names are deleted.
	NoPins = "pins"
	// NoClonePin: a clone starts without a pin in its source job.
	NoClonePin = "pin of a clone"
	// ForeignDeletes: a job also deletes objects of other jobs.
	ForeignDeletes = "own prefix"
	// PinAfterCopy: a savepoint's copy is written before its pin is committed.
	PinAfterCopy = "pin before copy"
	// RunlessNames: the names of outputs lack the run.
	RunlessNames = "run in output names"
	// EarlyPublish: outputs are published with the report, before the commit.
	EarlyPublish = "publish after commit"
	// SweepOnce: old outputs are removed only once.
	SweepOnce = "second removal of old outputs"
	// DropEarly: outputs are dropped when they close, before they are published.
	DropEarly = "outputs kept until published"
	// FinishEarly: a job finishes with unpublished outputs.
	FinishEarly = "finished when published"
	// ReuseNames: all packs of a snapshot have the same name.
	ReuseNames = "new names"
	// KeepNumbers: after a restore, open outputs keep their numbers.
	KeepNumbers = "new output numbers after a restore"
	// OldNumbers: a snapshot that gets a new number opens outputs under the old one.
	OldNumbers = "new output numbers of a renumbered snapshot"
	// KeepGeneration: after a restore, groups have the generations of the copy.
	KeepGeneration = "new generations after a restore"
	// MixLanes: all partitions of a group share their lowest watermark.
	MixLanes = "lanes of one watermark"
	// OneWatermark: a partition stores only the lowest watermark of its inputs.
	OneWatermark = "stored watermark for each input"
	// LowestInput: an operator restarts at the lowest watermark of its stage's inputs.
	LowestInput = "restart at the operator's own watermark"
	// StalePeers: a lane without rows follows lanes that have not adopted the same splits.
	StalePeers = "peers with the same splits"
	// NoNonce: equal manifests have equal bytes, and therefore one version.
	NoNonce = "nonce"
	// StalePause: paused sources stay paused after a takeover.
	StalePause = "hold of one coordinator"
	// UnaskedIdle: a split can become idle while its lane is not polling it.
	UnaskedIdle = "idle when asked"
	// StagesForward: a single group drains stored exchanges starting with the first stage.
	StagesForward = "last stage first"
	// EagerWatermark: a watermark is passed on before the rows that precede it.
	EagerWatermark = "watermark after earlier rows"
	// ListsAgain: a source rediscovers splits that have left the manifest.
	ListsAgain = "splits listed once"
	// EarlySuccessors: a split is read before its predecessor has ended.
	EarlySuccessors = "successors after their predecessors"
	// Unsettled: an ended split does not hold the watermark until its successors are known.
	Unsettled = "watermark until successors are known"
	// SilentLoss: a split that disappears unread is treated as ended.
	SilentLoss = "loss of rows reported"
)
