package server

import (
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// maxActivityText is the default track_activity_query_size of Postgres, in bytes.
const maxActivityText = 1024

// noteActive records that the connection has begun to work on a statement.
func (c *connection) noteActive(query string) {
	if len(query) > maxActivityText {
		query = strings.Clone(query[:maxActivityText])
	}
	query = strings.ToValidUTF8(query, "?") // It has not been parsed yet.
	now := clock.Real().Now()
	c.activityMu.Lock()
	defer c.activityMu.Unlock()
	c.activity.State = "active"
	c.activity.Query = query
	c.activity.QueryStart, c.activity.StateChange = now, now
	if c.activity.TransactionStart.IsZero() {
		c.activity.TransactionStart = now
	}
}

// noteIdle records that the connection waits for its client.
func (c *connection) noteIdle() {
	c.activityMu.Lock()
	defer c.activityMu.Unlock()
	c.activity.Application = c.reported["application_name"]
	c.activity.StateChange = clock.Real().Now()
	switch c.Status() {
	case 'T':
		c.activity.State = "idle in transaction"
	case 'E':
		c.activity.State = "idle in transaction (aborted)"
	default:
		c.activity.State = "idle"
		c.activity.TransactionStart = time.Time{}
	}
}

// controls reports whether a connection may see and signal another one.
func (c *connection) controls(other *connection) bool { return !c.isRestricted || c.User == other.User }

// activities implements session.Session.Activities.
func (s *server) activities(asking *connection) (all []session.Activity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.sessions {
		if asking.controls(c) {
			c.activityMu.Lock()
			all = append(all, c.activity)
			c.activityMu.Unlock()
		}
	}
	return all
}
