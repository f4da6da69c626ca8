package timers

import (
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

// Peak describes the highest times of a sequence of rows, in order to tell a stray time from progress.
// A watermark that followed one wrong time would make all later rows late. So a lone row that is far
// ahead counts only once a second row comes near it, or passes it.
type Peak struct {
	Top base.Time
	// Second is the highest time of any other row. It may be too low by up to MinStrayLead.
	Second base.Time
	Rows   int64
	After  int64 // the rows that have followed the one with Top
	// IsDoubted means that an earlier process has taken Top for a stray time.
	IsDoubted bool
}

// NoPeak is the Peak of no rows.
func NoPeak() Peak { return Peak{Top: base.NoTime, Second: base.NoTime} }

// A row that leads all others by more than MinStrayLead is a stray if it is recent, as when a producer
// has filled in its own clock, or if refutingRows rows have followed it. Otherwise it may be the first
// row after a night or a weekend, so it must lead by more than maxTrustedLead.
const (
	MinStrayLead   = base.Time(time.Hour / time.Microsecond)
	maxTrustedLead = 7 * 24 * MinStrayLead
	recentSpan     = 24 * MinStrayLead
	refutingRows   = 10
)

// Add appends a row.
func (p *Peak) Add(t base.Time) {
	p.Rows++
	if t > p.Top {
		p.Top, p.Second, p.After, p.IsDoubted = t, p.Top, 0, false
	} else {
		p.Second, p.After = max(p.Second, t), p.After+1
	}
}

// Append appends the rows of another Peak.
func (p *Peak) Append(next Peak) {
	p.Rows += next.Rows
	if next.Top > p.Top {
		p.Top, p.Second, p.After, p.IsDoubted = next.Top, max(p.Top, next.Second), next.After, false
	} else {
		p.Second, p.After = max(p.Second, next.Top), p.After+next.Rows
	}
}

// Confirm records a time that is known to have been reached.
func (p *Peak) Confirm(t base.Time) { p.Top, p.Second = max(p.Top, t), max(p.Second, t) }

// Trusted returns the highest time that counts. present is the time of a row that has just happened, and
// delay is how far rows may be out of order anyway.
func (p *Peak) Trusted(present, delay base.Time) base.Time {
	if p.Second == base.NoTime { // a first row has nothing to lead
		return p.Top
	}
	lead := p.Top - p.Second - delay
	isSuspect := p.IsDoubted || lead > maxTrustedLead || p.After >= refutingRows || p.Top > present-recentSpan
	if lead > MinStrayLead && isSuspect {
		return p.Second
	}
	return p.Top
}

// DropRefuted forgets a stray time that enough rows have followed, so that it cannot confirm the next
// one. The caller must first have confirmed the trusted time.
func (p *Peak) DropRefuted() {
	if p.After >= refutingRows {
		p.Top, p.IsDoubted = p.Second, false
	}
}
