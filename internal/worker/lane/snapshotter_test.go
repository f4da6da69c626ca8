package lane

import "testing"

// A coordinator that dies during a rescale leaves sources that hold. The next one does not know of
// the rescale, and without new rows it requests no snapshot that would release them.
func TestSourcesHoldForOneCoordinator(t *testing.T) {
	c := newSnapshotter(false)
	c.lanes = 1
	for _, step := range []struct {
		name  string
		do    func()
		holds bool
	}{
		{"a snapshot that holds", func() { c.trigger(3, true) }, true},
		{"the coordinator is gone", func() { c.setDetached(true) }, true},
		{"another coordinator takes over", func() { c.setDetached(false) }, false},
		{"its rescale", func() { c.trigger(4, true) }, true},
		{"a snapshot that does not hold", func() { c.trigger(5, false) }, false},
	} {
		step.do()
		if got := c.hold.Load(); got != step.holds {
			t.Errorf("%s: the sources hold: %v, want %v", step.name, got, step.holds)
		}
	}
}
