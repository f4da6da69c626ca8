package parquet

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/metadata"
	"github.com/apache/thrift/lib/go/thrift"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/storage/remotefile"
)

// Field IDs and a page type from parquet.thrift.
const (
	pageTypeField  = 1
	pageSizeField  = 3
	pageCRCField   = 4
	dictionaryPage = 2
)

// pageChecker verifies the checksums of Parquet pages, which arrow-go ignores. It checks a whole
// column chunk before any of its rows is decoded.
type pageChecker struct {
	in         Input
	remote     *remotefile.File // as in ScanOptions
	pieceBytes int64            // as in fetcher
	verified   map[int64]bool   // by chunk offset; a row group may be reopened
	// none is set once a data page of a remote file has no checksum. Writers checksum all pages or
	// none, and reading every header would cost extra requests.
	none bool
	some bool // a page has had a checksum
}

func (p *pageChecker) verify(c *metadata.ColumnChunkMetaData) error {
	at, size := chunkOffset(c), c.TotalCompressedSize()
	if at < 0 || size < 0 || size > p.in.Size()-at {
		return base.WithKind(base.Corrupt, fmt.Errorf("column %q extends beyond the file", c.PathInSchema().String()))
	}
	if p.none || p.verified[at] {
		return nil
	}
	in, span := p.in, remotefile.Span{Offset: at, Length: size + chunkPadding}
	// Only one piece of a long chunk is in memory at a time, so the check needs a download of its
	// own.
	if p.remote != nil && span.Length > p.pieceBytes {
		fork := p.remote.Fork(at + span.Length)
		defer fork.Close()
		if p.some {
			fork.NewQueue().Add([]remotefile.Span{span}, maxReadBytes)
		}
		in = fork
	}
	if err := p.verifyPages(in, at, at+size); err != nil {
		return base.WithKind(base.Corrupt, fmt.Errorf("column %q: %w", c.PathInSchema().String(), err))
	}
	p.verified[at] = true
	return nil
}

func (p *pageChecker) verifyPages(in Input, at, end int64) error {
	file := io.NewSectionReader(in, 0, min(in.Size(), end+chunkPadding))
	r := bufio.NewReaderSize(file, 512) // enough for most headers
	headers := thrift.NewTCompactProtocolConf(&thrift.StreamTransport{Reader: r}, nil)
	var buf []byte
	// Pages with a checksum are read sequentially. The bodies of other pages are skipped by
	// seeking.
	for seek := true; at < end && !p.none; {
		if seek {
			_, _ = file.Seek(at, io.SeekStart) // fails only for a negative offset
			r.Reset(file)
		}
		h, err := readPageHeader(headers)
		if err != nil {
			return fmt.Errorf("the page at byte %d has a damaged header: %w", at, err)
		}
		read, _ := file.Seek(0, io.SeekCurrent)
		next := read - int64(r.Buffered()) + int64(h.size)
		seek = !h.hasCRC
		if h.hasCRC {
			p.some = true
			buf = slices.Grow(buf[:0], 64<<10)[:64<<10]
			sum := crc32.NewIEEE()
			if _, err := io.CopyBuffer(sum, io.LimitReader(r, int64(h.size)), buf); err != nil {
				return err
			}
			if sum.Sum32() != uint32(h.crc) {
				return fmt.Errorf("the page at byte %d does not match its checksum: the file is damaged", at)
			}
		}
		at, p.none = next, p.remote != nil && !h.hasCRC && h.kind != dictionaryPage
	}
	return nil
}

type pageHeader struct {
	kind, size, crc int32
	hasCRC          bool
}

func readPageHeader(in *thrift.TCompactProtocol) (h pageHeader, err error) {
	ctx := context.Background()
	for _, err = in.ReadStructBegin(ctx); err == nil; {
		var kind thrift.TType
		var id int16
		switch _, kind, id, err = in.ReadFieldBegin(ctx); {
		case err != nil:
		case h.size < 0:
			err = errors.New("its size is negative")
		case kind == thrift.STOP:
			return h, in.ReadStructEnd(ctx)
		case kind == thrift.I32 && id == pageTypeField:
			h.kind, err = in.ReadI32(ctx)
		case kind == thrift.I32 && id == pageSizeField:
			h.size, err = in.ReadI32(ctx)
		case kind == thrift.I32 && id == pageCRCField:
			h.crc, err = in.ReadI32(ctx)
			h.hasCRC = true
		default:
			err = in.Skip(ctx, kind)
		}
	}
	return h, err
}
