package iceberg

import (
	"cmp"
	"context"
	"runtime/debug"
	"sync/atomic"

	ice "github.com/apache/iceberg-go"
	"golang.org/x/sync/semaphore"

	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
)

// budgets has the bytes of a sink's buffers.
type budgets struct {
	file, chunk, pendingKeys, cachedKeys int64

	reading readingBudget
}

const (
	// largeTables is the number of a mirror's tables that can write large outputs or compact large
	// files at once. The engine ensures the former, by the bytes of the outputs.
	largeTables = 4
	// largeSearches is the number of large files in which one table looks for keys at once. Each
	// search holds the key columns of a row group.
	largeSearches = 4
)

func (s *Sink) memoryLimit() int64 {
	return cmp.Or(s.memory, debug.SetMemoryLimit(-1)) // the engine derives that limit from --memory
}

func cachedKeyBytes(memory int64) int64 { return min(memory/16, 128<<20) }

func (s *Sink) budgets() budgets {
	memory := s.memoryLimit()
	cached := cachedKeyBytes(memory)
	if s.mirrored != nil { // an idle table keeps only its cache
		memory, cached = memory/largeTables, cached/8
	}
	return budgets{
		file:        min(memory/8, cmp.Or(s.RollBytes, 128<<20)),
		chunk:       min(memory/20, 48<<20),
		pendingKeys: min(memory/12, 128<<20),
		cachedKeys:  cached,
		reading:     s.tables().reading,
	}
}

// readingBudget limits the memory for reading the files of tables, which does not depend on the
// size of an output. Nobody waits for it while holding a part of it.
type readingBudget struct {
	free     *semaphore.Weighted
	perTable int64 // bytes
}

// newReadingBudget returns a budget that suffices for the large files of some tables, or for many
// small files.
func newReadingBudget(memory, tables int64) readingBudget {
	perTable := max(largeSearches, min(memory/4/tables, 128<<20))
	return readingBudget{free: semaphore.NewWeighted(perTable * tables), perTable: perTable}
}

// readerBytes is the memory for the buffers of one file's reader.
const readerBytes = 256 << 10

// reserveSearch waits until there is room to read the keys of a file.
func (b readingBudget) reserveSearch(ctx context.Context, f ice.DataFile) (release func(), err error) {
	const keyBytes = 64 // of a typical row, in all of its forms
	return b.reserve(ctx, min(readerBytes+f.FileSizeBytes()+keyBytes*f.Count(), b.perTable/largeSearches))
}

// reserveCompaction waits until there is room to rewrite files of the given total size.
func (b readingBudget) reserveCompaction(ctx context.Context, fileBytes int64) (release func(), err error) {
	const expansion = 16 // the files, their decoded rows and the new files
	return b.reserve(ctx, min(4*readerBytes+expansion*fileBytes, b.perTable))
}

func (b readingBudget) reserve(ctx context.Context, bytes int64) (release func(), err error) {
	bytes = max(1, bytes) // the sizes come from a manifest, which anyone may have written
	if err := b.free.Acquire(ctx, bytes); err != nil {
		return nil, err
	}
	return func() { b.free.Release(bytes) }, nil
}

// tablePool has the open table of a sink, or those of a mirror with the memory that they share.
type tablePool struct {
	*mirroring.Pool[*openTable]
	reading  readingBudget
	keyBytes *atomic.Int64 // as in fileCache.shared
}

// openTable is a handle with its connections, and the cache of its files.
type openTable struct {
	handle *lake.Table // nil if it is closed
	cache  fileCache
}

// Close implements io.Closer.
func (t *openTable) Close() error {
	handle := t.handle
	t.handle = nil
	t.cache.useKey("")
	if handle == nil {
		return nil
	}
	return handle.Close()
}

func (s *Sink) tables() *tablePool {
	s.poolOnce.Do(func() {
		if s.pool == nil {
			s.pool = &tablePool{Pool: mirroring.NewPool[*openTable](1, 1), reading: newReadingBudget(s.memoryLimit(), 1)}
		}
	})
	return s.pool
}

// A mirror keeps the metadata of as many tables as its memory allows, and works on all of them at
// once.
const (
	openTableBytes = 8 << 20 // of the memory limit
	minOpenTables  = 16
	maxOpenTables  = 128
)

func newMirrorPool(options *Sink) *tablePool {
	memory := options.memoryLimit()
	tables := int(min(max(memory/openTableBytes, minOpenTables), maxOpenTables))
	if options.Catalog != nil { // each table has its own connection, and catalogs throttle their clients
		tables = minOpenTables
	}
	p := &tablePool{Pool: mirroring.NewPool[*openTable](tables, tables), keyBytes: new(atomic.Int64)}
	p.reading = newReadingBudget(memory, largeTables)
	p.keyBytes.Store(2 * cachedKeyBytes(memory))
	return p
}
