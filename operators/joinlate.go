package operators

import (
	"github.com/sabot-stream/sabot/event"
	"github.com/sabot-stream/sabot/objstate"
)

// horizon returns the event time before which a row of the current input may have lost a partner.
// Stored rows expire with the watermark, and all of them expire at the end of the input.
func (j *join) horizon() event.Time {
	other := j.sides[1-j.in].expiry
	if !other.ends() {
		return event.NoTime
	}
	closed := shifted(j.closed, other.after+1)
	if other.window && j.closed != event.NoTime {
		slide := event.Time(j.spec.Window.Slide.Microseconds())
		closed = shifted(j.closed-(j.closed%slide+slide)%slide, event.Time(j.spec.Window.Size.Microseconds()))
	}
	return max(closed, objstate.GoneAt(j.low, 0))
}

// countMissed counts the rows of the batch that may have missed a match as late. It runs after the
// probe. These rows still join the partners that remain, but are never emitted as unmatched.
func (j *join) countMissed(out Collector) {
	me, horizon := j.state[j.in], j.horizon()
	if j.retried || me.expires == nil && horizon == event.NoTime {
		return
	}
	latest, until, missed := j.latest, me.expiry.until != "", int64(0)
	for v := range j.visits {
		x := &j.visits[v]
		at := event.Time(j.b.Times[x.row])
		if latest = max(latest, at); until {
			latest = max(latest, x.at-1)
		}
		switch {
		case at >= horizon || x.null:
		case me.expiry.window: // visitWindows has left out the closed windows
		case me.once && x.met, me.done && x.found > 0: // no other partner could change the result
		default:
			missed++
			if me.alone {
				x.found = max(x.found, 1)
			}
		}
	}
	j.latest = latest
	out.CountLate(missed)
}

// Latest implements Closer.
func (j *join) Latest() event.Time { return j.latest }
