package objstate

// cachedSlots is the size up to which a table is likely to be in the CPU cache anyway.
const cachedSlots = 1 << 15

// Warm reads the keys and values of some hundred slots into the CPU cache. Its tight loops overlap the
// cache misses, on each of which an operator that works row by row would stall. Go has no instruction
// for prefetching, so the loops add up the values.
func (t *Table) Warm(slots []uint32) {
	if t.limit() <= cachedSlots {
		return
	}
	var sum uint64
	for _, slot := range slots {
		sum += t.keys.hash(slot) + uint64(t.keys.cell(slot)[0])
	}
	t.prefetched = entry(sum)
	t.WarmValues(slots)
}

// WarmValues is like Warm, but leaves out the keys.
func (t *Table) WarmValues(slots []uint32) {
	if t.limit() <= cachedSlots {
		return
	}
	var sum uint64
	for _, slot := range slots {
		sum += uint64(t.flags[slot])
	}
	for i := range t.Cols {
		c := &t.Cols[i]
		if c.Ints != nil {
			for _, slot := range slots {
				sum += uint64(c.Ints[slot])
			}
		}
		if c.Valid != nil {
			for _, slot := range slots {
				if c.Valid[slot] {
					sum++
				}
			}
		}
		if c.Strings != nil {
			sum += warmStrings(c.Strings, slots)
		}
	}
	t.prefetched = entry(sum)
}

// warmStrings reads all headers first, because the address of each string depends on its header.
func warmStrings(strings []string, slots []uint32) (sum uint64) {
	for _, slot := range slots {
		sum += uint64(len(strings[slot]))
	}
	for _, slot := range slots {
		if s := strings[slot]; s != "" {
			sum += uint64(s[0]) + uint64(s[len(s)-1])
		}
	}
	return sum
}
