package objstate

import (
	"bytes"
	"slices"
)

// Inline points to all bytes of an object that is a part of its manifest, and is nil for an object
// in the bucket. This package reads such an object itself, and never passes it to a Fetch or opens it.
// It is a pointer so that a Ref and a Span are comparable.
type Inline *[]byte

// InlineOf returns the Inline for an object with the given inline bytes, which may be empty.
func InlineOf(b *[]byte) Inline {
	if len(*b) == 0 {
		return nil
	}
	return b
}

func (s Span) isInline() bool { return s.Inline != nil }

// withInline returns a Fetch that calls f only for the spans that are in the bucket.
func (f Fetch) withInline() Fetch {
	return func(spans []Span) ([][]byte, error) {
		if !slices.ContainsFunc(spans, Span.isInline) {
			return f(spans)
		}
		var fetched [][]byte
		if stored := slices.DeleteFunc(slices.Clone(spans), Span.isInline); len(stored) > 0 {
			var err error
			if fetched, err = f(stored); err != nil {
				return nil, err
			}
		}
		out := make([][]byte, len(spans))
		for i, s := range spans {
			if s.isInline() {
				out[i] = (*s.Inline)[s.Off : s.Off+s.N : s.Off+s.N]
			} else {
				out[i], fetched = fetched[0], fetched[1:]
			}
		}
		return out, nil
	}
}

// inlineFile implements objstore.ObjectReader for an inline object.
type inlineFile struct{ *bytes.Reader }

func (inlineFile) Close() error { return nil }
