package kafka

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Wherever a publisher is frozen when its run is fenced, its output never appears, although the
// new run does not use its range.
func TestFence(t *testing.T) {
	each(t, func(t *testing.T, brokers []string) {
		ctx, want := t.Context(), 0
		publish := func(id connectors.OutputID, h *hooks) error {
			s := &Sink{Brokers: brokers, Topic: testTopic, test: h}
			p, err := s.openPublisher(ctx, connectors.StreamOutput(id, nil), transactionTimeout)
			if err != nil {
				return err
			}
			defer p.abandon()
			return p.publish(ctx, connectors.StreamOutput(id, nil), rowsOf(id))
		}
		for _, frozen := range []step{beforeTransaction, halfProduced, beforeCommit} {
			for earlier := range 2 { // the group of a range does not exist before its first output
				if earlier == 0 && frozen == beforeCommit && strings.HasSuffix(t.Name(), "kfake") {
					continue // unlike Kafka, kfake does not create a group for a pending offset
				}
				id := connectors.OutputID{Job: "fenced", Run: fmt.Sprint(frozen, "-", earlier), Sink: "out", Range: "a"}
				want += earlier * rowsOfEach
				if earlier > 0 {
					if err := publish(id, nil); err != nil {
						t.Fatal(err)
					}
				}
				id.Number++
				err := publish(id, &hooks{reached: func(s step) error {
					if s == frozen {
						next := &Sink{Brokers: brokers, Topic: testTopic}
						if err := next.Fence(ctx, id.Job, "", []string{id.Run}); err != nil {
							t.Fatal(err)
						}
					}
					return nil
				}})
				if err == nil {
					t.Errorf("run %s published after it was fenced", id.Run)
				}
				if err := publish(id, nil); sabot.KindOf(err) != sabot.Invalid {
					t.Errorf("the retry of run %s: error %v, want a permanent one", id.Run, err)
				}
			}
		}
		if err := publish(connectors.OutputID{Job: "fenced", Run: "new", Sink: "out", Range: "a"}, nil); err != nil {
			t.Fatal(err)
		}
		if got := len(consumeAll(t, brokers, testTopic)); got != want+rowsOfEach {
			t.Errorf("a consumer sees %d rows, want %d", got, want+rowsOfEach)
		}
	})
}

// A publisher that was frozen for longer than the offsets' retention finds no mark.
func TestExpiredFence(t *testing.T) {
	each(t, func(t *testing.T, brokers []string) {
		replaced := false
		ctx := t.Context()
		id := connectors.OutputID{Job: "expired", Run: "old", Sink: "out", Range: "a", Opened: time.Now().AddDate(0, 0, -8)}
		out := connectors.Output{ID: id, RunReplaced: func(context.Context) (bool, error) { return replaced, nil }}
		p, err := (&Sink{Brokers: brokers, Topic: testTopic}).openPublisher(ctx, out, transactionTimeout)
		if err != nil {
			t.Fatal(err)
		}
		replaced = true
		err = p.publish(ctx, out, rowsOf(id))
		p.abandon()
		if sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("error %v, want a permanent one", err)
		}
	})
}
