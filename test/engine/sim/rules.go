package sim

// Rules is the set of protocol rules that a history disables. The zero value disables none.
type Rules map[string]bool

// The mutations. Each value names a rule, and each comment describes the protocol without that
// rule.
const (
	// NoGeneration: a report is applied regardless of its generation.
	NoGeneration = "generation"
	// NoRequestGeneration: a group takes snapshots requested from its previous generation.
	NoRequestGeneration = "generation of a request"
	// NoRun: reports of earlier runs are applied.
	NoRun = "run"
	// HalfReport: some reports are partially applied.
	HalfReport = "whole report"
	// NoTerm: the terms of a report and of its objects are ignored.
	NoTerm = "term"
	// NoFloor: snapshots, compactions and objects below the floor are accepted.
	NoFloor = "floor"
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
	// SweepDefinitions: a sweep deletes every definition that the manifest does not name.
	SweepDefinitions = "term and floor of definitions"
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
	// NoMerge: an output that is due closes even if its predecessor is unpublished.
	NoMerge = "outputs stay open behind a slow sink"
	// MergeClosed: waiting outputs are merged after they have closed, and may have been published.
	MergeClosed = "closed outputs never change"
	// FinishEarly: a job finishes with unpublished outputs.
	FinishEarly = "finished when published"
	// ReuseNames: all packs of a snapshot have the same name.
	ReuseNames = "new names"
	// KeepNumbers: after a restore, open outputs keep their numbers.
	KeepNumbers = "new output numbers after a restore"
	// KeepGeneration: after a restore, the job has the generation of the copy.
	KeepGeneration = "new generations after a restore"
	// OneWatermark: a partition stores only the lowest watermark of its inputs.
	OneWatermark = "stored watermark for each input"
	// LowestInput: an operator restarts at the lowest watermark of its stage's inputs.
	LowestInput = "restart at the operator's own watermark"
	// StalePeers: a lane without rows follows lanes that have not adopted the same splits.
	StalePeers = "peers with the same splits"
	// NoNonce: equal manifests have equal bytes, and therefore one version.
	NoNonce = "nonce"
	// UnaskedIdle: a split can follow the others while its lane is not polling it.
	UnaskedIdle = "idle when asked"
	// ListsAgain: a source rediscovers splits that have left the manifest.
	ListsAgain = "splits listed once"
	// EarlySuccessors: a split is read before its predecessor has ended.
	EarlySuccessors = "successors after their predecessors"
	// Unsettled: an ended split does not hold the watermark until its successors are known.
	Unsettled = "watermark until successors are known"
	// SilentLoss: a split that disappears unread is treated as ended.
	SilentLoss = "loss of rows reported"
)

// The mutations of the shuffle and of aligned checkpoints.
const (
	// SkipEmptyBarriers: a stage without rows to send sends no barrier either.
	SkipEmptyBarriers = "barrier from every group"
	// EarlyNotice: a notice is sent before its shuffle object is uploaded.
	EarlyNotice = "notice after upload"
	// OwnRowsFirst: a group's own rows bypass the inbox, and so its barrier.
	OwnRowsFirst = "own rows are aligned too"
	// AnyOrder: a reader takes the notices of a sender out of order.
	AnyOrder = "order of notices"
	// StaleNotices: notices of earlier terms and generations are forwarded.
	StaleNotices = "generation of notices"
	// IgnoreGaps: a missing notice goes unnoticed.
	IgnoreGaps = "sequence gaps"
	// KeepDuplicates: the rows of a duplicated notice are forwarded again.
	KeepDuplicates = "duplicate notices"
	// NoChecksum: a reader does not verify its block.
	NoChecksum = "checksum of a block"
	// NoRowBounds: a reader takes all blocks of a shuffle object.
	NoRowBounds = "one block for each reader"
	// FreezeEarly: a stage freezes while one barrier is missing.
	FreezeEarly = "all barriers before freezing"
	// BehindBarrier: an aligning stage takes the rows that follow a sender's barrier.
	BehindBarrier = "no rows behind a barrier"
	// PartialCommit: a checkpoint is committed without the report of one group.
	PartialCommit = "all reports or none"
	// NoRestart: a group that survives a failure keeps its uncommitted progress.
	NoRestart = "restart of survivors"
	// BarrierCredit: a barrier waits for a credit.
	BarrierCredit = "barriers need no credit"
	// SharedCredits: the stages of a group share their credits.
	SharedCredits = "credits for each stage"
	// EarlyDelete: a shuffle object is deleted after its first reader.
	EarlyDelete = "shuffle objects kept for all readers"
	// KeepShuffles: announced shuffle objects are not deleted.
	KeepShuffles = "deletion of shuffle objects"
	// NoSweep: the bucket is not listed after a restart.
	NoSweep = "sweep after a restart"
	// EagerWatermark: a watermark applies once its barriers are queued, ahead of their rows.
	EagerWatermark = "watermark after earlier rows"
	// OwnSummary: a stage takes its watermark from its own group alone.
	OwnSummary = "summaries of all senders"
	// AnyVersion: summaries of different lists of splits are merged.
	AnyVersion = "summaries of one version"
	// NoExtraCheckpoint: a lagging watermark does not cause a checkpoint.
	NoExtraCheckpoint = "checkpoint for a lagging watermark"
	// ClosePartial: a checkpoint inside a source transaction closes job-wide outputs.
	ClosePartial = "whole transactions"
)

// The mutations of the log of a view.
const (
	// ShowPartial: readers get the changes of a checkpoint inside a source transaction.
	ShowPartial = "whole transactions in a log"
	// KeepLog: the log of a view continues after a restore.
	KeepLog = "new log after a restore"
	// SilentExpiry: pieces expire, but the log begins where it did.
	SilentExpiry = "expiry moves the beginning of a log"
	// BlurCheckpoints: the changes in a merged piece all belong to its last checkpoint.
	BlurCheckpoints = "merges keep the checkpoints of changes"
)

// The mutations of a build, and of the swap that ends it.
const (
	// ShowUnbuilt: readers see the new rows of a view while it is being built.
	ShowUnbuilt = "old rows until the swap"
	// PublishUnbuilt: the outputs of a sink close while it is being built.
	PublishUnbuilt = "outputs open until the swap"
	// ReplaceUnbuilt: an edit during a build shows the rows that the build has so far.
	ReplaceUnbuilt = "old rows through further edits"
	// SwapUnreplayed: a build ends while stored rows are left to replay.
	SwapUnreplayed = "swap after the backfill"
	// SwapBehind: a build ends before its sources have caught up.
	SwapBehind = "swap after the sources have caught up"
	// SwapPartial: a build ends inside a source transaction.
	SwapPartial = "swap between transactions"
	// SwapInSteps: one commit drops the old rows, and the next shows the new ones.
	SwapInSteps = "swap in one commit"
	// CollectReplaced: objects that only the old rows of a view need are deleted during the build.
	CollectReplaced = "old rows kept until the swap"
	// KeepReplaced: the swap leaves those objects in the manifest.
	KeepReplaced = "old rows released by the swap"
	// ReplayAgain: a restarted group ignores the committed progress of a backfill.
	ReplayAgain = "backfills resume"
	// LateProgress: a report includes the keys that were replayed after its barrier.
	LateProgress = "progress of a backfill at the barrier"
	// PassUnreplayed: a change reaches the view although its key has yet to be replayed.
	PassUnreplayed = "changes of replayed keys only"
)

// The mutations of inline objects.
const (
	// IgnoreAllowance: a report has inline objects of any size.
	IgnoreAllowance = "allowance of inline bytes"
	// MoveAfterCommit: the pack to which inline objects move is written after its manifest.
	MoveAfterCommit = "pack of a move before its commit"
	// MoveAfterPin: a new pin does not hold the pack to which the same commit moves inline objects.
	MoveAfterPin = "move before new pins"
	// MoveBelowFloor: that pack has a number below the floor.
	MoveBelowFloor = "number of the pack of a move"
)

// The mutations of a sync.
const (
	// JoinOpenRound: a request joins a round that has already begun.
	JoinOpenRound = "new round for a request"
	// EarlierListing: a round accepts a listing that began before it.
	EarlierListing = "new listing for a round"
	// AnswerUncommitted: a round is done once its input has been read.
	AnswerUncommitted = "answer after the commit"
	// AnswerHeld: a round is done although the views are held inside a source transaction.
	AnswerHeld = "answer once the checkpoint is visible"
)
