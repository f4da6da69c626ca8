package sqljob

import (
	"errors"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// ttlSetting is a statement SET state_ttl. Unlike other settings, it applies only to the statements
// that follow it.
type ttlSetting struct {
	offset int
	ttl    time.Duration // 0: off
}

// setTTL records a statement SET state_ttl. The statements must come in their order.
func (s *source) setTTL(o *declared.Options, set *parser.Set) {
	var ttl time.Duration
	if len(set.Values) > 0 { // otherwise it is SET ... TO DEFAULT
		ttl = declared.StateTTL(o.Value(set.Name, settingValue(set)))
	}
	s.ttls = append(s.ttls, ttlSetting{set.Start, ttl})
}

// ttlAt returns the TTL that SET gives to the statement at an offset.
func (s *source) ttlAt(offset int) (ttl time.Duration) {
	for _, setting := range s.ttls {
		if setting.offset < offset {
			ttl = setting.ttl
		}
	}
	return ttl
}

// ttl returns the state_ttl of a result, or 0.
func (r *relation) ttl() time.Duration {
	if r.options.StateTTL != nil {
		return *r.options.StateTTL
	}
	return r.ttlAt(r.offset)
}

// checkTTLs returns an error if the INSERT statements of a table, which form one query, differ in
// their TTL.
func (r *relation) checkTTLs() error {
	differs := func(s *parser.Insert) bool { return r.ttlAt(s.Start) != r.ttl() }
	if r.options.StateTTL == nil && slices.ContainsFunc(r.inserts, differs) {
		return errors.New("SET state_ttl cannot stand between the INSERT statements of one table")
	}
	return nil
}

// mayForget reports whether a TTL may apply to some operator of a query. Its clock is then the
// event time, which the rows of a backfill lack.
func mayForget(root *algebra.Node) bool {
	return slices.ContainsFunc(algebra.Postorder(root), func(n *algebra.Node) bool {
		return n.Op == algebra.AggregateOp || n.Op == algebra.TopOp || n.Op == algebra.JoinOp
	})
}
