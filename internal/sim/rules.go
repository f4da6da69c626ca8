package sim

// Rules holds the names of the protocol rules that are switched off in a history. The zero value
// keeps all rules.
type Rules map[string]bool

// The rules that can be switched off. Each comment describes the protocol without the
// rule.
const (
	// NoBase: a report is folded whatever its base.
	NoBase = "base cut"
	// NoGeneration: a report is folded whatever its generation.
	NoGeneration = "generation"
	// NoSince: a snapshot may be numbered below the epoch at which its generation began.
	NoSince = "cut above the generation's start"
	// NoAskedUnder: a group takes snapshots requested from its previous generation.
	NoAskedUnder = "generation of a request"
	// NoSnapshotID: a base is identified by its number alone.
	NoSnapshotID = "identity of a cut"
	// NoRun: reports of earlier runs are folded.
	NoRun = "run"
	// HalfReport: some reports are folded in part.
	HalfReport = "whole report"
	// NoTerm: a report is folded whatever its term and those of its objects.
	NoTerm = "term"
	// NoFloor: snapshots, compactions and objects below the floor are accepted.
	NoFloor = "floor"
	// SilentHolds: a group with nothing new holds the floor at its last snapshot.
	SilentHolds = "floor above silent groups"
	// GoesOn: a group that was refused or declared dead continues without a restart.
	GoesOn = "restart of refused groups"
	// AnyClaim: any claim is accepted after a takeover.
	AnyClaim = "claims"
	// NoRowClip: a reader takes all rows of a block, not only those of its partitions.
	NoRowClip = "rows clipped to the partition"
	// ForgetsRead: a restarted group reads all exchanges again.
	ForgetsRead = "positions of readers"
	// WideClips: a change of partitions widens clips to the whole partition.
	WideClips = "clips"
	// Unclipped: compactions also merge rows outside of the clips.
	Unclipped = "compaction within clips"
	// AlwaysBottom: compactions drop deletes even above older rows.
	AlwaysBottom = "tombstones above older rows"
	// AppendCompact: the output of a compaction becomes the newest reference.
	AppendCompact = "compaction keeps its place"
	// TornOutputs: only the first output of a compaction is used.
	TornOutputs = "all outputs of a compaction"
	// NoInputCheck: a compaction is accepted although its inputs have gone.
	NoInputCheck = "compaction's inputs"
	// MixPeriods: a segment may hold rows of several periods.
	MixPeriods = "pure periods"
	// AmbiguousDone: a commit without an answer counts as done.
	AmbiguousDone = "reading back"
	// OtherBytes: a commit without an answer is sent again with another nonce.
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
	OldNumbers = "new output numbers of a renumbered cut"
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
	// HoldsOn: sources that a coordinator has held stay held after a takeover.
	HoldsOn = "hold of one coordinator"
	// UnaskedIdle: a split also becomes idle while its lane is not asking for rows.
	UnaskedIdle = "idle when asked"
	// StagesForward: a single group sends rows in memory before it has read older ones from the
	// bucket.
	StagesForward = "last stage first"
	// EagerWatermark: a watermark is passed on before the rows that precede it.
	EagerWatermark = "watermark after earlier rows"
	// ListsAgain: a source lists splits again that have left the manifest.
	ListsAgain = "splits listed once"
	// EarlySuccessors: a split is read before the one that it continues has ended.
	EarlySuccessors = "successors after their predecessors"
	// Unsettled: an ended split does not hold the watermark until its successors are known.
	Unsettled = "watermark until successors are known"
	// SilentLoss: a split that has disappeared unread leaves the manifest like one that has ended.
	SilentLoss = "loss of rows reported"
)
