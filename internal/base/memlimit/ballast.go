package memlimit

import "sync"

// Ballast delays garbage collection until the heap reaches twice ballastBytes. Without it, a heap of a
// few MB is collected many times a second. Its pages are never touched, so they never become resident.
// Only a program that owns its process should call it.
func Ballast() { ballast() }

var ballast = sync.OnceValue(func() []byte { return make([]byte, ballastBytes) })

const ballastBytes = 32 << 20
