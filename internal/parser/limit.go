package parser

// Limit bounds the time and memory of parsing, which calls it often with an estimate of the bytes
// that it needs. A short text never calls it, so DROP TABLE parses even when nothing else may run.
type Limit func(bytes int64) error

const (
	// bytesPerToken covers a token, the spare capacity of the list of tokens, and a node of the tree.
	bytesPerToken = 256
	checkEvery    = 1 << 14 // steps between two calls of a Limit
	stepsPerToken = 16      // scanning a token takes about as long as that many looks at one
)

// meter applies a Limit. The grammar returns no errors, so it panics with a stop.
type meter struct {
	limit  Limit // may be nil
	tokens int64
	steps  int // since the last check
}

type stop struct{ err error }

// catchStop must be deferred by the creator of a meter with a limit.
func catchStop(err *error) {
	switch p := recover().(type) {
	case nil:
	case stop:
		*err = p.err
	default:
		panic(p)
	}
}

func (m *meter) addToken() {
	m.tokens++
	m.steps += stepsPerToken
	m.step()
}

func (m *meter) step() {
	m.steps++
	if m.steps >= checkEvery {
		m.check()
	}
}

func (m *meter) check() {
	m.steps = 0
	if m.limit == nil {
		return
	}
	if err := m.limit(m.tokens * bytesPerToken); err != nil {
		panic(stop{err})
	}
}
