package checkpoint

import (
	"context"
	"fmt"
	"iter"
	"sort"
	"strconv"
	"sync"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// blockStart is an entry of an archive's sparse index.
type blockStart struct {
	id     string // of the block's first split
	offset int64  // in the archive
}

// ArchivedNear returns a function that is like Archived, but seeks: its iterator starts one to two
// blocks before id. The index is read on first use. Without an index, iteration starts at the
// beginning.
func (s Store) ArchivedNear(
	ctx context.Context, manifest *pb.Manifest, src *pb.Source,
) func(id string) iter.Seq2[*pb.Split, error] {
	index := sync.OnceValues(func() ([]blockStart, error) {
		return s.readIndex(ctx, archiveKey(manifest, src), src.GetArchive())
	})
	return func(id string) iter.Seq2[*pb.Split, error] {
		blocks, err := index()
		if err != nil {
			return func(yield func(*pb.Split, error) bool) { yield(nil, err) }
		}
		if len(blocks) == 0 {
			return s.Archived(ctx, manifest, src)
		}
		next := sort.Search(len(blocks), func(i int) bool { return blocks[i].id > id })
		threeBlocks := 3 * (1 + src.Archive.Ids.Length/int64(len(blocks)))
		return s.archivedFrom(ctx, manifest, src, blocks[max(0, next-2)].offset, min(threeBlocks, archivePart))
	}
}

func (s Store) readIndex(ctx context.Context, key string, a *pb.Archive) (blocks []blockStart, _ error) {
	if a.GetIndexBytes() == 0 {
		return nil, nil
	}
	damaged := base.Damaged(fmt.Errorf("the index of the split archive %s is corrupt", key))
	start := a.Ids.Length - int64(a.IndexBytes)
	if start < 0 {
		return nil, damaged
	}
	in := &rangeReader{ctx: ctx, bucket: s.Bucket, key: key, left: a.Ids, at: start, step: archivePart}
	for entry, err := range readArchive(in) {
		if err != nil {
			return nil, in.classify(fmt.Errorf("read the index of the split archive %s: %w", key, err))
		}
		offset, err := strconv.ParseInt(entry.Position, 10, 64)
		if err != nil || offset < 0 || offset >= start {
			return nil, damaged
		}
		blocks = append(blocks, blockStart{entry.Id, offset})
	}
	return blocks, nil
}
