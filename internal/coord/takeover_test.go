package coord

import "testing"

func TestNewTermStartsOnceAllWorkersHaveReturned(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.begin(c.m.manifest)
	c.join("b")
	if runners := c.runners(); len(runners) > 0 {
		t.Errorf("%v has work before the other worker has returned", runners)
	}
	c.join("a")
	c.wantRunners("a", "b")
}
