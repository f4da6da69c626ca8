package connectors_test

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

func TestChangeVersionPrecedes(t *testing.T) {
	at := func(position uint64, seconds int64, flags connectors.ChangeFlags, server uint32) connectors.ChangeVersion {
		return connectors.ChangeVersion{Flags: flags, Server: server, Position: [2]uint64{0, position}, Millis: seconds * 1000}
	}
	stored := at(50, 100, 0, 1)
	for name, c := range map[string]struct {
		v, w connectors.ChangeVersion
		want bool
	}{
		"redelivered":                 {at(40, 90, 0, 1), stored, true},
		"switchover":                  {at(40, 101, 0, 0), at(50, 100, 0, 0), false},
		"log reset on one server":     {at(40, 105, 0, 1), stored, false},
		"redelivered snapshot":        {at(40, 90, connectors.FromSnapshot, 0), stored, true},
		"same position":               {stored, stored, false},
		"no position":                 {at(0, 90, 0, 1), stored, false},
		"failover":                    {at(40, 101, 0, 2), stored, false},
		"restored database":           {at(40, 900, 0, 1), stored, false},
		"snapshot after a restore":    {at(40, 101, connectors.FromSnapshot, 0), stored, false},
		"in flight during a snapshot": {at(40, 99, 0, 1), at(50, 100, connectors.FromSnapshot, 0), false},
	} {
		if v, _ := connectors.ParseChangeVersion(c.v.Append(nil)); v != c.v || v.Precedes(c.w) != c.want {
			t.Errorf("%s: %v precedes %v: want %t", name, v, c.w, c.want)
		}
	}
}

func TestChangesAroundTruncations(t *testing.T) {
	at := func(position uint64, seconds int64, server uint32) connectors.ChangeVersion {
		return connectors.ChangeVersion{Server: server, Position: [2]uint64{0, position}, Millis: seconds * 1000}
	}
	emitted := func(v connectors.ChangeVersion, millis int64, flags connectors.ChangeFlags) connectors.ChangeVersion {
		v.Emitted, v.Flags = millis, flags
		return v
	}
	for name, c := range map[string]struct {
		row, truncation connectors.ChangeVersion
		survives        bool
	}{
		"older":                            {at(40, 90, 0), at(50, 100, 0), false},
		"newer":                            {at(60, 100, 0), at(50, 100, 0), true},
		"written after a switchover":       {at(40, 130, 0), at(50, 100, 0), true},
		"truncated after a switchover":     {at(60, 70, 0), at(50, 100, 0), false},
		"the new server's clock is behind": {emitted(at(60, 110, 0), 1, 0), emitted(at(50, 100, 0), 2, 0), false},
		"a replayed truncation":            {emitted(at(60, 110, 0), 1, 0), emitted(at(50, 100, 0), 2, connectors.Replayed), true},
		"the row waited for its lock":      {at(60, 95, 1), at(50, 100, 1), true},
		"the truncation waited for one":    {at(40, 105, 1), at(50, 100, 1), false},
	} {
		if got := c.row.Survives(c.truncation); got != c.survives {
			t.Errorf("%s: Survives is %t", name, got)
		}
		if c.survives && (connectors.Truncations{c.truncation.Append(nil)}).Follow(c.row) {
			t.Errorf("%s: the row is refused after the truncation", name)
		}
	}
}
