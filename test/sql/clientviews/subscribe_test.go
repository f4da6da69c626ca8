package clientviews

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// commitCounter counts the checkpoints of a subscription.
type commitCounter struct {
	session.Output
	commits atomic.Int64
}

func (*commitCounter) Idle() error { return nil }

func (c *commitCounter) Commit() error {
	c.commits.Add(1)
	return nil
}

func TestSubscriptionEndsWithItsDefinition(t *testing.T) {
	tier.Integration(t)
	for name, test := range map[string]struct{ follows, edit, state string }{
		"replaced": {"plain", "create or replace view shop.plain as select -cents as cents from total", "55000"},
		"dropped":  {"plain", "drop view shop.plain", "42P01"},
		"renamed":  {"stored", "alter materialized view shop.stored rename to other", "55000"},
	} {
		t.Run(name, func(t *testing.T) {
			s := startShop(t, takesViews+ownView)
			c := s.connect()
			c.do("create view shop.plain as table total; create materialized view shop.stored as table total")
			statements, err := session.Parse("test", "subscribe select * from shop."+test.follows)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
			defer cancel()
			subscriber, out, ended := s.connect(), &commitCounter{Output: session.CSV(io.Discard)}, make(chan error, 1)
			go func() { ended <- subscriber.session.Exec(ctx, statements[0], out) }()
			s.await("the rows arrive", func() bool { return out.commits.Load() > 0 })

			c.do("create view shop.unrelated as select 1")
			before := out.commits.Load()
			s.order(4, "eve", 40)
			c.want("table shop."+test.follows, "100")
			s.await("the change arrives", func() bool { return out.commits.Load() > before || len(ended) > 0 })
			if len(ended) > 0 {
				t.Fatalf("an unrelated view has ended the subscription: %v", <-ended)
			}

			c.do(test.edit)
			err = <-ended
			if e, ok := errors.AsType[*session.Error](err); !ok || string(e.State) != test.state {
				t.Errorf("got %v, want SQLSTATE %s", err, test.state)
			}
		})
	}
}

func TestSubscriptionToAPlainViewCannotResume(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	c.do("create view shop.plain as table total")
	c.want("table shop.plain", "60")
	statements, err := session.Parse("test", fmt.Sprint("subscribe shop.plain after ", s.manifest().Epoch))
	if err != nil {
		t.Fatal(err)
	}
	c.do("create or replace view shop.plain as select -cents as cents from total")
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	err = c.session.Exec(ctx, statements[0], &commitCounter{Output: session.CSV(io.Discard)})
	if !strings.Contains(fmt.Sprint(err), "may have been redefined") {
		t.Errorf("got %v, want a refusal", err)
	}
}
