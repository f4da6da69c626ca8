package sim

import (
	"context"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
)

// doCommit commits the Machine's pending manifest, if any.
func (c *coordinator) doCommit() {
	if c.want == nil {
		return
	}
	body := c.want
	c.want, c.busy = nil, true
	c.finishEarly(body)
	c.widenBounds(body)
	c.mutateSplits(body)
	// Other actors run while the commit is in flight. busy prevents this coordinator from being
	// reentered.
	v, err := c.commitWith(body, c.pack)
	c.busy = false
	if len(c.j.rules) == 0 && !proto.Equal(c.manifest, c.original) {
		c.j.fail("the draft of checkpoint %d has modified the committed manifest", body.Epoch)
	}
	if err != nil {
		if !c.claimed {
			c.j.stats["invocations that were too late"]++
		} else if base.KindOf(err) == base.Fenced && c.j.current.Term == body.Term {
			c.j.fail("the coordinator of term %d is deposed by its own commit", body.Term)
		}
		c.m.CommitFailed(err)
	} else {
		if c.j.rules[ForeignDeletes] {
			c.deletes = append(c.deletes, c.foreign(c.manifest, body)...)
		}
		if c.j.rules[NoPins] {
			c.deletes = append(c.deletes, pinnedOnly(body)...)
		}
		if c.j.rules[CollectReplaced] {
			c.deletes = append(c.deletes, replacedOnly(body)...)
		}
		for _, k := range checkpoint.Garbage(c.manifest, body) {
			if strings.HasPrefix(k, c.j.paths.Prefix()) { // a clone never deletes objects of its source job
				c.garbage.add(k, c.now())
			}
		}
		c.version, c.manifest, c.original = v, body, proto.CloneOf(body)
		if !c.claimed {
			c.claimed = true
			c.j.stats["takeovers that were not committed"]++
			c.sweep()
		}
		c.commitDone()
	}
	c.act()
	if err == nil {
		if k := c.garbage.leaked(body); k != "" {
			c.j.fail("garbage is kept: %s was not released, although no open snapshot or compaction needs it", k)
		}
		if k := c.garbage.leakedShuffle(body, c.j.shuffles); k != "" {
			c.j.fail("garbage is kept: %s was not released, although its checkpoint is over", k)
		}
	}
}

func (c *coordinator) writeCopy() {
	if len(c.copies) == 0 {
		return
	}
	x := c.copies[0]
	c.copies = c.copies[1:]
	c.busy = true
	err := c.store.WriteCopy(context.Background(), x.Manifest, x.Pin)
	c.busy = false
	c.m.CopyDone(x.Pin.Id, err, c.now())
	c.act()
	c.j.stats["copies"]++
}
