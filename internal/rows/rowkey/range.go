package rowkey

// Range is a range of the hash space: the hash32 values from Lo up to, but not including, Hi.
type Range struct{ Lo, Hi uint64 }

// Space is the number of hash32 values.
const Space = uint64(1) << 32

// Contains reports whether h lies in r.
func (r Range) Contains(h uint32) bool { return uint64(h) >= r.Lo && uint64(h) < r.Hi }

// Intersect returns the intersection of r and s. It is empty, possibly with Lo > Hi, if they do not
// overlap.
func (r Range) Intersect(s Range) Range { return Range{max(r.Lo, s.Lo), min(r.Hi, s.Hi)} }

// Empty reports whether r contains no values.
func (r Range) Empty() bool { return r.Lo >= r.Hi }

// Even divides the hash space into n ranges whose sizes differ by at most one.
func Even(n int) []Range {
	out := make([]Range, n)
	for i := range out {
		out[i] = Range{Space * uint64(i) / uint64(n), Space * uint64(i+1) / uint64(n)}
	}
	return out
}
