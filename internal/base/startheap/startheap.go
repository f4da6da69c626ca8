// Package startheap postpones the garbage collector until a program has started.
//
// Initializing the linked packages and parsing the command line allocate over 10 MB. The collector
// starts at 4 MB, so it would run several times, and take a fifth of the CPU time of the start. This
// package imports only the runtime, and is therefore initialized before almost all others.
//
// The change affects the whole process: only Sabot's own programs import it, never a library.
package startheap

import "runtime"

// headroom is about how much the program may allocate before the next collection.
const headroom = 24 << 20

// A collection sets the goal for the next one to twice the live heap, and is cheap while the heap is
// empty. The ballast never becomes resident, and the next collection frees it. Unlike a change of
// GOGC, it leaves nothing to restore.
func init() {
	ballast := make([]byte, headroom)
	runtime.GC()
	runtime.KeepAlive(ballast)
}
