package postgres

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"strings"
)

// longestName is the length of a name that the server does not truncate.
const longestName = 63

func (s Source) publication() string { return cmp.Or(s.Publication, slotName("sabot_"+s.Table)) }

// slot returns the name of the replication slot. Slots of all databases of a server share one namespace.
func (s Source) slot(job string) string {
	return cmp.Or(s.Slot, slotName("sabot_"+job+"_"+s.database().name()))
}

// legacySlot returns the default name from the time when each table had its own slot.
func (s Source) legacySlot(job string) string { return slotName("sabot_" + job + "_" + s.Table) }

// slotName returns a name with the characters and the length that the server allows for slots.
func slotName(s string) string {
	out := strings.Map(func(r rune) rune {
		if r == '_' || r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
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

func createSlot(name string) string {
	return fmt.Sprintf("select pg_create_logical_replication_slot(%s, 'pgoutput')", literal(name))
}

func dropSlot(name string) string {
	return fmt.Sprintf("select pg_drop_replication_slot(%s)", literal(name))
}
