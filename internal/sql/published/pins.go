package published

import (
	"sync"

	"github.com/sabot-stream/sabot/view"
)

// Pins holds the commits that several statements share. The zero value is ready to use. It is safe
// for concurrent use.
type Pins struct {
	mu    sync.Mutex
	byJob map[string]pin
}

type pin struct {
	commit *view.View // nil for a job that does not exist
	fixed  bool       // see Jobs.Fix
}

func (p *Pins) load(job string) (*view.View, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	found, ok := p.byJob[job]
	return found.commit, ok
}

func (p *Pins) loadOrStore(job string, commit *view.View) *view.View {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.byJob[job]; !ok {
		p.store(job, pin{commit: commit})
	}
	return p.byJob[job].commit
}

func (p *Pins) advance(job string, commit *view.View) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byJob[job].fixed {
		return false
	}
	p.store(job, pin{commit: commit})
	return true
}

func (p *Pins) fix(job string) *view.View {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.store(job, pin{commit: p.byJob[job].commit, fixed: true})
	return p.byJob[job].commit
}

func (p *Pins) isFixed(job string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byJob[job].fixed
}

// store requires the lock.
func (p *Pins) store(job string, value pin) {
	if p.byJob == nil {
		p.byJob = map[string]pin{}
	}
	p.byJob[job] = value
}
