package aggfunc

import (
	"github.com/sabot-stream/sabot/objstate"
)

// overflowing is an aggregate that accepts all rows, but whose result may be out of range.
type overflowing interface {
	// overflows reports whether that is so. emit then appends null.
	overflows(acc []objstate.Column, slot uint32) bool
}

// overflowingOf returns the part of an aggregate that may overflow, or nil.
func overflowingOf(a emitter) overflowing {
	if d, ok := a.(decorator); ok {
		return d.overflowing()
	}
	o, _ := a.(overflowing)
	return o
}

// decorator is an aggregate that may overflow if the one that it wraps does.
type decorator interface{ overflowing() overflowing }

// overflowingFunc adapts a function to the interface overflowing.
type overflowingFunc func(acc []objstate.Column, slot uint32) bool

func (f overflowingFunc) overflows(acc []objstate.Column, slot uint32) bool { return f(acc, slot) }
