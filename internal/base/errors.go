package base

import "errors"

// Kind classifies an error by how the caller should react to it.
type Kind uint8

// The kinds of error.
const (
	Internal Kind = iota // a bug in the engine: report it
	Retry                // transient: the same call may succeed later
	Fenced               // another process has taken over: stop, and read the current state again
	Invalid              // the user's input, configuration or code is wrong: change it
	Corrupt              // stored data is damaged or missing
)

func (k Kind) String() string {
	return [...]string{"internal", "retry", "fenced", "invalid", "corrupt"}[k]
}

type kindError struct {
	kind Kind
	err  error
}

func (e *kindError) Error() string { return e.err.Error() }
func (e *kindError) Unwrap() error { return e.err }

// WithKind returns err with a kind, for KindOf. If err is nil, WithKind returns nil.
func WithKind(k Kind, err error) error {
	if err == nil {
		return nil
	}
	return &kindError{k, err}
}

// damageError adds the remedy to an error about a job's own objects.
type damageError struct{ error }

func (e damageError) Error() string {
	return e.error.Error() + "; the job's bucket is damaged: run sabot recover"
}

func (e damageError) Unwrap() error { return e.error }

// Damaged returns a Corrupt error for a missing or corrupt object of a job, with the remedy. It is
// not for damaged input, which a recovery cannot repair. If err is nil, Damaged returns nil.
func Damaged(err error) error {
	if err == nil || IsDamaged(err) {
		return WithKind(Corrupt, err)
	}
	return WithKind(Corrupt, damageError{err})
}

// IsDamaged reports whether err's chain has a result of Damaged.
func IsDamaged(err error) bool {
	_, ok := errors.AsType[damageError](err)
	return ok
}

// KindOf returns the outermost kind in err's chain, or Internal if there is none.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*kindError](err); ok {
		return e.kind
	}
	return Internal
}
