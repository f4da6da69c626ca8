package collation

// These markers sort before and after the first byte of every weight.
const (
	endOfLevel     = 0x00
	skippedElement = 0xfe // see appendQuaternary
	sameElement    = 0xff
)

// appendLevels appends a key without the final tie-break.
func (t *table) appendLevels(key []byte, text string) []byte {
	elements := make([]element, 0, 64)
	for s := (scanner{table: t, text: text}); !s.done(); {
		elements = append(elements, s.next())
	}

	for _, e := range elements {
		for _, w := range t.weightsOf(e.entry, primary) {
			key = w.appendTo(key)
		}
		if e.unlisted != 0 {
			key = append(key, byte(e.unlisted>>16), byte(e.unlisted>>8), byte(e.unlisted))
		}
	}
	key = append(key, endOfLevel)

	if t.library == icu {
		key = t.appendCompressed(key, elements, secondary)
		return t.appendCompressed(key, elements, tertiary)
	}
	key = t.appendCompressed(key, t.appendBackwardRuns(make([]element, 0, 64), elements), secondary)
	key = t.appendCompressed(key, elements, tertiary)
	return t.appendQuaternary(key, elements)
}

// appendCompressed appends a level in which most weights are the common one. Before each other weight,
// and before the end, it writes the number of common weights that it has left out.
func (t *table) appendCompressed(key []byte, elements []element, level int) []byte {
	common, run := t.common[level], 0
	for _, e := range elements {
		for _, w := range t.weightsOf(e.entry, level) {
			if w == common {
				run++
				continue
			}
			key = w.appendTo(appendRun(key, run, w > common))
			run = 0
		}
	}
	return append(appendRun(key, run, false), endOfLevel)
}

// appendRun encodes the length of a run of common weights. If a higher weight follows, a shorter run
// sorts later. If a lower weight or the end follows, it sorts earlier.
func appendRun(key []byte, length int, beforeHigher bool) []byte {
	const middle = 127 // stands for that many weights, and is followed by the rest of the run
	for ; length >= middle; length -= middle {
		key = append(key, middle)
	}
	if beforeHigher {
		return append(key, byte(2*middle-length))
	}
	return append(key, byte(length))
}

// appendBackwardRuns appends the elements in the order in which glibc compares their accents. It reads
// each run of digits, punctuation and combining marks from right to left.
//
// Postgres calls strcoll, which departs from glibc's own sort keys in two ways that we reproduce. If
// a run is not at the end of the string, it omits the last element but one, so "1 A" sorts before
// "1a". If the run follows elements without a secondary weight, such as Han characters, it takes all
// but the run's last element from that many positions earlier.
func (t *table) appendBackwardRuns(out, elements []element) []element {
	origin := 0 // where strcoll takes the next run to begin
	for start := 0; start < len(elements); {
		end := start
		for end < len(elements) && elements[end].flags&backward != 0 {
			end++
		}
		if end > start {
			out = append(out, elements[end-1])
			others := end - start - 1
			if end < len(elements) {
				others--
			}
			for i := others - 1; i >= 0; i-- {
				out = append(out, elements[origin+i])
			}
		}
		if end < len(elements) {
			out = append(out, elements[end])
			if end > start || len(t.weightsOf(elements[end].entry, secondary)) > 0 {
				origin = end + 1
			}
		}
		start = end + 1
	}
	return out
}

// appendQuaternary appends glibc's last level, in which positions count. A weight sorts later if more
// elements without weights precede it, and an element sorts later if it has further weights.
func (t *table) appendQuaternary(key []byte, elements []element) []byte {
	skipped := 0
	for _, e := range elements {
		weights := t.weightsOf(e.entry, quaternary)
		if len(weights) == 0 {
			skipped++
			continue
		}
		for ; skipped > 0; skipped-- {
			key = append(key, skippedElement)
		}
		key = weights[0].appendTo(key)
		for _, w := range weights[1:] {
			key = w.appendTo(append(key, sameElement))
		}
	}
	return append(key, endOfLevel)
}
