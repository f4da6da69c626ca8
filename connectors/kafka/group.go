package kafka

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// commitInterval is the minimum time between offset commits.
const commitInterval = 5 * time.Second

// group mirrors checkpointed positions to a consumer group, only for lag monitoring tools.
type group struct {
	name  string
	admin *kadm.Client
	log   *slog.Logger

	mu      sync.Mutex
	offsets kadm.Offsets // not committed yet
	changed chan struct{}
}

func newGroup(name string, client *kgo.Client, log *slog.Logger) *group {
	return &group{name: name, admin: kadm.NewClient(client), log: log, changed: make(chan struct{}, 1)}
}

// commit records an offset for the next commit.
func (g *group) commit(topic string, partition int32, offset int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.offsets.AddOffset(topic, partition, offset, -1)
	signal(g.changed)
}

// run commits offsets until ctx is done, and then does a final flush.
func (g *group) run(ctx context.Context) {
	logged := ""
	for ended := false; !ended; pause(ctx, commitInterval, nil) {
		select {
		case <-g.changed:
			pause(ctx, 100*time.Millisecond, nil) // wait for the other partitions of this checkpoint
		case <-ctx.Done():
		}
		ended = ctx.Err() != nil
		g.mu.Lock()
		offsets := g.offsets
		g.offsets = nil
		g.mu.Unlock()
		if len(offsets) == 0 {
			continue
		}
		short, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		err := explain(g.admin.CommitAllOffsets(short, g.name, offsets), permGroup, g.name)
		cancel()
		if err != nil && err.Error() != logged && g.log != nil {
			level := slog.LevelWarn
			// A new cluster takes seconds to create its topic of offsets.
			if kerr.IsRetriable(err) || errors.Is(err, context.DeadlineExceeded) {
				level = slog.LevelInfo
			}
			g.log.Log(ctx, level, "kafka: cannot commit offsets for monitoring; the job does not need them",
				"group", g.name, "error", err)
			logged = err.Error()
		}
	}
}

// checkGroup returns an error if the user has no permission on a group.
func checkGroup(ctx context.Context, client *kgo.Client, name string) error {
	if isDenied(kadm.NewClient(client).FindGroupCoordinators(ctx, name)[name].Err) {
		return denied(permGroup, name)
	}
	return nil
}
