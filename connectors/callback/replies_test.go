package callback_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

type message struct{ ID, N int64 }

func newReplies() *callback.Replies[int64, message] {
	return callback.NewReplies(func(m message) int64 { return m.ID })
}

// Each caller gets its own reply, within a few checkpoints, and only after the commit.
func TestAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, replies, bucket := channel.New[message](), newReplies(), mem.New()
		job := sabot.NewJob("doubles")
		sabot.Process(job.Source("in", in).KeyBy("id"), "seen", func(p *sabot.Proc[int64, message, message]) {
			seen := sabot.NewCounter(p, "seen")
			p.OnRow(func(m message) error {
				seen.Inc()
				p.Emit(message{m.ID, 2 * m.N})
				p.Emit(message{m.ID, -1})
				return nil
			})
		}).Sink("replies", replies)

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		ask := func(id int64) error {
			reply, err := replies.Ask(ctx, id, func() error {
				_, err := in.Send(ctx, message{id, id}, message{ID: -1}) // nobody waits for -1
				return err
			})
			if err != nil {
				return err
			}
			state, err := view.Open(ctx, bucket, "doubles")
			if err != nil {
				return err
			}
			defer state.Close()
			rows, err := state.Get(ctx, "seen", id)
			if reply.N != 2*id || len(rows) != 1 {
				t.Errorf("request %d has the reply %v, and %d rows of committed state", id, reply, len(rows))
			}
			return err
		}
		var callers sync.WaitGroup
		for id := range int64(20) {
			callers.Go(func() {
				if err := ask(id); err != nil {
					t.Error(err)
				}
			})
		}
		go func() {
			callers.Wait()
			in.Close()
		}()
		options := run.Options{Store: bucket, Partitions: 4, Log: slog.New(slog.DiscardHandler)}
		if _, err := run.Run(t.Context(), job, options); err != nil {
			t.Fatal(err)
		}
	})
}

func TestAskFails(t *testing.T) {
	replies := newReplies()
	ctx, cancel := context.WithCancel(t.Context())
	_, err := replies.Ask(ctx, 1, func() error {
		if _, err := replies.Ask(ctx, 1, nil); sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("a second call with the same id: error %v, want one of kind Invalid", err)
		}
		cancel()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("without a reply: error %v, want that of the context", err)
	}
	if _, err := replies.Ask(t.Context(), 1, func() error { return io.EOF }); !errors.Is(err, io.EOF) {
		t.Errorf("if send fails: error %v, want that of send", err)
	}
}
