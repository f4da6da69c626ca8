package session

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// Options configures a DB.
type Options struct {
	Now func() time.Time // defaults to time.Now
	// Memory limits the bytes that one statement, or one materialized view, holds in operators and
	// results. The process may need twice as much, because of garbage. 0 means no limit.
	Memory int64
	// Pool limits the bytes that all running statements hold together. 0 means no such limit.
	Pool int64
	// Shared limits the bytes that all sessions use to read the bucket. Half of it bounds the cache.
	// The rest is for scans of large views, which wait for their turn. 0 means no such limit.
	Shared int64

	// Bucket makes each of its jobs a database, and a schema with the job's views. It may be
	// nil. Reads of these views share a cache of half of Memory, or of 256 MiB if that is 0.
	Bucket objstore.Bucket
	// Disk extends that cache, and may be nil. The caller closes it after the DB.
	Disk *diskcache.Cache
	// Job hides the other jobs of the bucket. The views of this one then need no schema. It may be
	// empty.
	Job string
	// DefaultJob is the database of the sessions whose Database names no job. It may be empty.
	DefaultJob string
	// RunsDefaultJob is set if this process runs that job. Fresh reads then wait for its start.
	RunsDefaultJob bool

	// Mirrors belong to DefaultJob. Queries read the columns that the job does not store from their
	// databases. The owner's CREATE MIRROR does the same for any job that has such a mirror.
	Mirrors []*mirror.Mirror

	// Connectors are those that tables can name besides file, stdout, tick, view, python and nexmark, which are
	// built in. Package connectors/all lists the others.
	Connectors []option.Connector

	// DisabledRules names optimizations that must not be applied; see plan.QueryRules. Others are ignored.
	DisabledRules []string

	incremental bool // one-off queries run on the plans of views, which tests compare with bounded plans

	Variables map[string]string // the values of ${NAME} in options; they take precedence over the environment
	Timeout   time.Duration     // for one statement; 0 means no limit

	// Log receives the causes of errors that clients may not see, without secrets. It may be nil.
	Log *slog.Logger
}

// DB holds the tables and views that its sessions share. It is safe for concurrent use.
type DB struct {
	opened time.Time

	opt        Options
	connectors frontend.Connectors
	cache      *view.Cache   // of the jobs in the bucket; nil without a bucket
	syncs      *fresh.Client // likewise

	jobFailure atomic.Pointer[string] // see SetJobFailure; nil until the first failure

	// mu has an element while the lock is held: throughout a statement that writes, but only while
	// a query takes its snapshots.
	mu        chan struct{}
	version   int64       // increases whenever relations or their rows may have changed
	relations []*relation // in order of creation, so a view follows the relations that it reads
	mirrors   map[string]*declared.Mirror
	shared    scope // of all that the owner creates
	origins   map[*parser.UserType]typeOrigin

	functionOrigins sync.Map // functionOrigin by *binder.Function

	watches   published.Watches
	admission *published.Admission // may be nil
	pool      *inline.Pool         // likewise
	exported  sync.Map             // *pinned by its name

	databaseViews published.DatabaseViews
	directReads   *published.DirectReads
}

// Open returns a DB without tables.
func Open(opt Options) *DB {
	if opt.Now == nil {
		opt.Now = time.Now
	}
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	db := &DB{opt: opt, opened: opt.Now(), mu: make(chan struct{}, 1), mirrors: map[string]*declared.Mirror{}}
	db.connectors = declared.ConnectorsOf(opt.Connectors)
	db.directReads = published.NewDirectReads()
	cacheBytes := cmp.Or(max(0, opt.Memory)/2, 256<<20)
	if opt.Pool > 0 {
		db.pool = inline.NewPool(opt.Pool, opt.Memory)
	}
	if opt.Shared > 0 {
		cacheBytes, db.admission = min(cacheBytes, opt.Shared/2), published.NewAdmission(opt.Shared/2)
	}
	if opt.Bucket != nil {
		db.cache = view.NewTieredCache(opt.Bucket, cacheBytes, opt.Disk)
		db.syncs = fresh.NewClient(opt.Bucket, db.cache)
		if opt.RunsDefaultJob {
			db.syncs.Host(opt.DefaultJob, func() bool { return db.jobFailure.Load() != nil })
		}
	}
	return db
}

// Close releases the materialized views, and ends all reads of the bucket.
func (db *DB) Close() error {
	_ = db.lock(context.Background()) // it cannot fail
	defer db.unlock()
	for f := range db.functionOrigins.Range {
		db.dropFunction(f.(*binder.Function))
	}
	var errs []error
	for _, r := range db.relations {
		errs = append(errs, r.close())
	}
	db.relations = nil
	if db.cache != nil {
		db.syncs.Close()
		db.cache.Close()
	}
	return errors.Join(errs...)
}

// Session runs statements one at a time. It is not safe for concurrent use.
type Session struct {
	db     *DB
	access access
	scope  *scope // receives what the session creates
	grants published.Grants
	pinned *pinned // nil unless the session is between Pin and Unpin
	// deferred is nil unless the session is between DeferEdits and the end of its transaction.
	deferred *Edits
	// synced has the last sync of each job, whose commit a transaction may keep reading.
	synced map[string]fresh.Result
	plans  map[string]*lookupPlan // by lookupShape.text; nil for a query that has run only once
	advice []string               // see advisorFor

	hasDefaults bool     // see adoptFirstDefaults
	checkedJobs []string // that have checked their defaults since began; see mayHaveOldDefaults
	began       time.Time
	chosen      databaseChoice

	User      string // only reported
	Database  string // selects a job; it must be set before the first statement
	ProcessID uint32 // the result of pg_backend_pid
	Settings  Settings
	// RowsRead counts the rows that all statements have read. Any goroutine may load it.
	RowsRead atomic.Int64
	// Warn receives the warnings of a statement, after its rows and before Output.End. A statement that
	// reads a job's view gets one if the job has failed, or if the view omits rows that the job could not
	// process. It may be nil.
	Warn func(message string)
	// Notify receives the progress of a build while a statement waits for it. It may be nil.
	Notify func(message string)
	// OnLarge is called if a statement needs more than inline.SmallBytes, or may store anything in
	// memory. It may be nil.
	OnLarge func()
	// IsRemote means that a context may end although the user has canceled nothing, as when a server
	// shuts down. Only a cause with the SQLSTATE of a cancellation then undoes an edit.
	IsRemote bool
	// Kept lists the prepared statements and cursors for the catalog. It may be nil.
	Kept func() []KeptStatement
	// Activities lists the sessions that this one may see, including itself. It is nil outside a server.
	Activities func() []Activity
	// Signal cancels the statement of the session with a ProcessID, or terminates that session. It
	// reports whether it has done so. It is nil outside a server.
	Signal func(process uint32, terminate bool) (bool, error)
}

// Activity is a row of pg_stat_activity.
type Activity = pgcatalog.Activity

// KeptStatement is a row of pg_prepared_statements or pg_cursors.
type KeptStatement = pgcatalog.KeptStatement

// pinned is the snapshot of a REPEATABLE READ transaction.
type pinned struct {
	commits *published.Pins
	version int64               // of the DB
	written map[*relation]int64 // the later versions that the transaction has made itself
	name    string              // empty unless it is exported
}

// Session returns a new session for the owner of the process. Its statements can read and write any
// file, URL or connector, and expand any environment variable.
func (db *DB) Session() *Session {
	return db.session(ownerAccess{parameters: db.opt.Variables, connectors: db.connectors}, &db.shared)
}

// ClientSession returns a new session for untrusted statements. They can read the tables and views
// of the DB and the views of its jobs. They can create TEMPORARY objects, which no other session sees.
// Anything else fails with SQLSTATE 42501. Errors omit what files and connectors report. The caller
// must end the session with DropTemporary.
func (db *DB) ClientSession() *Session {
	return db.session(clientAccess{}, newTemporaryScope(&db.shared))
}

func (db *DB) session(a access, own *scope) *Session {
	s := &Session{db: db, access: a, scope: own, User: "sabot", Database: defaultDatabase, began: clock.Real().Now()}
	s.Settings.SetUser(s.User)
	return s
}

// execution is one run of a statement.
type execution struct {
	*Session
	Statement
	now      time.Time
	warnings []string
	memory   *inline.Budget // nil without a limit
	share    *inline.Share  // of memory, which finish closes; may be nil
	jobs     *published.Jobs
	// interruptedSync says what a sync was waiting for when the statement was canceled. It may be nil.
	interruptedSync error
	// subscription takes the views that the statement reads. It is nil except in SUBSCRIBE.
	subscription interface {
		table(job string, m *view.Materialized) (*algebra.Table, error)
	}

	// files has the permissions that the text of the statement has got from its session, and those of
	// the relations that it has named. No other file can be read.
	files fileGrants
	// inputs describes the files and connectors that the statement reads, by source of its job.
	inputs map[string]string
	// databases has the snapshots of the statement, which finish closes.
	databases databaseReads
	// secretTable is a table of the statement whose columns are computed from a variable, or empty.
	secretTable string

	stallChecks []*stallCheck
	background  sync.WaitGroup // finish waits for it
	isPreparing bool

	fetched  map[any]fetched
	outdated bool // see fetch

	resolved map[*parser.Ident][]string  // the full names of relations, by the first part as written
	bound    map[*parser.Ident]boundName // likewise, for the names in the plain views of jobs
	inferred map[int]arrow.DataType      // the types of parameters by number; nil unless the statement is being prepared
}

// begin starts a run of a statement. The caller must call admit first.
func (s *Session) begin(st Statement) *execution {
	jobs := s.db.jobs()
	jobs.Grants = s.grants
	// A fresh read must also find a job or a view that has only just been created.
	_, isRefresh := st.Tree.(*parser.Refresh)
	staleness, isBounded := s.Settings.MaxStaleness()
	jobs.NeedsNewest = isRefresh || (isBounded && staleness < view.RecentAge)
	if s.pinned != nil {
		jobs.Pins = s.pinned.commits
	}
	share := s.db.pool.Share()
	return &execution{Session: s, Statement: st, now: s.db.opt.Now(), memory: s.budget(share), share: share, jobs: jobs,
		files: fileGrants{}, inputs: map[string]string{}, fetched: map[any]fetched{}}
}

// budget returns the memory for one statement, or nil if there is no limit.
func (s *Session) budget(share *inline.Share) *inline.Budget {
	if s.db.opt.Memory <= 0 {
		s.NoteLarge() // Nothing shows that it is small.
		return nil
	}
	return &inline.Budget{Limit: s.db.opt.Memory, OnLarge: s.OnLarge, Share: share}
}

// NoteLarge calls OnLarge, unless that is nil.
func (s *Session) NoteLarge() {
	if s.OnLarge != nil {
		s.OnLarge()
	}
}

// timeZone returns the session time zone for binder.Env. A materialized view keeps the zone in
// which it was created.
//
// Operators have no session, so the binder writes the zone into each expression that depends on it.
func (s *Session) timeZone() string {
	return s.Settings.Zone()
}

func (x *execution) env() connectors.Env {
	return connectors.Env{Job: "sql", Log: slog.New(slog.DiscardHandler), Now: x.db.opt.Now, Warn: x.warnOfInput,
		RowLimit: x.memory.RowLimit()}
}

// warnOfInput notes that a source leaves some input unread. Only the owner may see the names of files.
func (x *execution) warnOfInput(text string) {
	if x.access.isOwner() {
		x.warn(x.access.redact(text))
	} else {
		x.warn(x.withhold("some input was skipped", errors.New(text)))
	}
}

func (x *execution) warn(message string) {
	if !slices.Contains(x.warnings, message) {
		x.warnings = append(x.warnings, message)
	}
}

func (db *DB) jobs() *published.Jobs {
	return &published.Jobs{Bucket: db.opt.Bucket, Only: db.opt.Job, Cache: db.cache, DatabaseViews: &db.databaseViews}
}

// dropFunction removes a function, which may be nil.
func (db *DB) dropFunction(f *binder.Function) {
	if f == nil {
		return
	}
	origin := db.originOf(f)
	origin.scope.functions.Swap(f, nil)
	if origin.hold != nil {
		origin.hold.Close()
	}
	db.functionOrigins.Delete(f)
}

func (db *DB) originOf(f *binder.Function) functionOrigin {
	stored, _ := db.functionOrigins.Load(f)
	origin, _ := stored.(functionOrigin)
	return origin
}

// functionOrigin is what a DB knows about a function besides its definition.
type functionOrigin struct {
	scope *scope
	files fileGrants
	hold  io.Closer // keeps its interpreters between statements; nil for SQL
}
