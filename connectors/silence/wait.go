package silence

import "context"

// Wait reports a call to the Monitor while it makes no progress, but never fails it. It is for a client
// that has deadlines of its own, such as that of a bucket.
type Wait struct{ watch *watch }

// Begin starts a wait for a peer, which is named in the report. The caller must end the wait.
func Begin(ctx context.Context, peer string) Wait {
	w := newWatch(ctx, peer, 0, nil)
	w.session = unexamined{}
	w.beginWait()
	return Wait{w}
}

// Pause records progress, and stops the count until resume is called.
func (w Wait) Pause() (resume func()) {
	w.watch.update(w.watch.startOver)
	return w.watch.pause()
}

// End ends the wait, and withdraws its report.
func (w Wait) End() { w.watch.stop() }

// unexamined is the session of a peer that cannot be asked, so its waits continue.
type unexamined struct{}

func (unexamined) State(context.Context) State { return Unknown }

func (unexamined) End(context.Context) {}
