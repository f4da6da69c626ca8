package postgres

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
)

// longestName is the server's limit on the length of identifiers, in bytes.
const longestName = 63

// inJob returns the source with the defaults that depend on the job.
func (s Source) inJob(env connectors.Env) Source {
	s.instance = env.Instance
	if s.Publication == "" {
		s.hasOwnPublication = env.Instance != ""
	}
	if s.mirror != nil && s.Publication == "" {
		s.Publication = s.ownName(env.Job + "_" + s.mirror.Mirror)
	}
	return s
}

// ownName returns the name of an object that no other job has, not even one of the same name in another bucket.
func (s Source) ownName(name string) string {
	return slotName(connectors.Env{Instance: s.instance}.Qualify("sabot_"+name, "_"))
}

func (s Source) publication() string { return cmp.Or(s.Publication, s.ownName(s.Table)) }

// slot returns the name of the replication slot. Slots of all databases of a server share one
// namespace.
func (s Source) slot(job string) string {
	return cmp.Or(s.Slot, s.ownName(job+"_"+s.database().name()))
}

// slotName converts s to a valid slot name. Names that are too long end with a hash.
func slotName(s string) string {
	out := strings.Map(func(r rune) rune {
		if r == '_' || (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') {
			return r
		}
		return '_'
	}, strings.ToLower(s))
	if len(out) <= longestName {
		return out
	}
	h := fnv.New32a()
	fmt.Fprint(h, s) // never fails
	return fmt.Sprintf("%s_%08x", out[:longestName-9], h.Sum32())
}

// hasFailoverSlots reports whether a server can have its slots synchronized to its standbys.
func hasFailoverSlots(version int, standby bool) bool { return version >= version17 && !standby }

func createSlot(name string, failover bool) string {
	options := ""
	if failover {
		options = ", failover => true"
	}
	return fmt.Sprintf("select pg_create_logical_replication_slot(%s, 'pgoutput'%s)", literal(name), options)
}

func dropSlot(name string) string {
	return fmt.Sprintf("select pg_drop_replication_slot(%s)", literal(name))
}
