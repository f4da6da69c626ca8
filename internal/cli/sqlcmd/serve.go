package sqlcmd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"os"

	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/cli/sqlshell"
	"github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// serve runs the script of the flags, if there is one, and then serves clients until ctx ends.
func (f Flags) serve(ctx context.Context, db *session.DB, r *sqlshell.Runner, limits session.Options, heap int64,
	m *monitor) error {
	address, err := net.ResolveTCPAddr("tcp", f.Listen)
	if err != nil {
		return usage("--listen: %v", err)
	}
	if f.MaxConnections < 1 {
		return usage("--max-connections must be at least 1")
	}
	opt := server.Options{Connections: f.MaxConnections, Memory: limits.Memory, Heap: heap, Log: limits.Log}
	if err := f.Security.secure(address, &opt); err != nil {
		return err
	}
	if f.Command != nil || f.File != "" {
		if err := f.runScript(ctx, r, os.Stdin); err != nil {
			return err
		}
	}
	l, err := net.ListenTCP("tcp", address)
	if err != nil {
		return err
	}
	opt.Observer = m.observer
	m.listening.Store(true)
	fmt.Fprintf(r.Err, "Listening on %s\n", l.Addr())
	return server.Serve(ctx, l, db, opt)
}

// minServerMemory is the least for a whole server. A lower --memory applies only to each statement.
const minServerMemory = 512 << 20

// limitServer limits the memory of the process, and returns the limit of its live heap.
func (f Flags) limitServer(opt *session.Options) (heap int64) {
	total := memlimit.Available() * 3 / 4
	if f.Memory != "" && opt.Memory > 0 {
		total = min(cmp.Or(total, math.MaxInt64/100), max(opt.Memory, minServerMemory))
	}
	if total > 0 { // the machine's memory may be unknown
		heap, opt.Shared = server.LimitProcess(total)
		opt.Pool = total / 2
	}
	return heap
}
