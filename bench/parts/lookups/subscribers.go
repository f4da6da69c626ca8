package lookups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
)

// Subscribers measures a server whose clients each follow one key of a running job's view.
type Subscribers struct {
	Bucket  string // folder
	Network fault.Model
	Query   string                      // selects one row; its %d is a key from 1 on
	Change  func(context.Context) error // changes the row of key 1
	Changes int
	Program []string // as for Bench
	Profile string   // as in Options
	JSON    bool
}

// Bench starts a server with n subscribers, and prints its peak memory and its CPU time for each change.
func (o Subscribers) Bench(ctx context.Context, n int, w io.Writer) (err error) {
	sabot, err := startServer(ctx, o.Program,
		request{Bucket: o.Bucket, Network: &o.Network, Profile: o.Profile, Subscribers: int64(n)})
	if err != nil {
		return err
	}
	var all []subscriber
	defer func() {
		for _, s := range all {
			_ = s.conn.Close() // A subscription has no orderly end.
		}
		err = errors.Join(err, sabot.stop(ctx))
	}()
	for key := 1; key <= n; key++ {
		conn, err := pgx.ConnectConfig(ctx, sabot.conn.Config())
		if err != nil {
			return err
		}
		results := conn.PgConn().Exec(ctx, "SUBSCRIBE "+fmt.Sprintf(o.Query, key))
		all = append(all, subscriber{conn.PgConn().Conn(), results})
		if !results.NextResult() {
			return fmt.Errorf("subscribe to key %d: %w", key, results.Close())
		}
		if err := all[key-1].awaitRow(); err != nil {
			return err
		}
	}
	var cpu []float64
	for range o.Changes {
		before, errBefore := process.CPUTime(sabot.pid)
		if err := o.Change(ctx); err != nil {
			return err
		}
		err := all[0].awaitRow()
		after, errAfter := process.CPUTime(sabot.pid)
		if err := errors.Join(errBefore, err, errAfter); err != nil {
			return err
		}
		cpu = append(cpu, (after-before)*1e3)
	}
	var sum float64
	for _, ms := range cpu {
		sum += ms
	}
	_, peak, err := sabot.usage()
	name := fmt.Sprintf("%d subscribers: ", n)
	return errors.Join(err,
		report.Print(w, o.JSON, name+"peak RSS", "MiB", float64(peak>>20)),
		report.Print(w, o.JSON, name+"median CPU time", "ms/change", report.Median(cpu)),
		report.Print(w, o.JSON, name+"mean CPU time", "ms/change", sum/float64(len(cpu))))
}

type subscriber struct {
	conn    net.Conn
	results *pgconn.MultiResultReader
}

// awaitRow reads up to the next inserted row.
func (s subscriber) awaitRow() error {
	for rows := s.results.ResultReader(); rows.NextRow(); {
		if string(rows.Values()[1]) == "insert" {
			return nil
		}
	}
	return errors.Join(errors.New("a subscription has ended"), s.results.Close())
}
