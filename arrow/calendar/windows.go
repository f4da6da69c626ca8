package calendar

// Windows computes the bounds of tumbling, hopping or cumulating windows, as instants. The slide
// divides time into slices, and a window ends wherever a slice does. A hopping window consists of a
// fixed number of slices, which may differ in length. Windows is immutable.
type Windows struct {
	slices     grid
	periods    grid // where cumulating windows start
	cumulating bool
	overlap    int64
}

// NewWindows returns windows that are aligned to the local time origin in a zone, or in UTC if zone
// is nil. For lengths in months, origin is the distance from the start of a month. The slide must
// divide the size.
func NewWindows(size, slide Length, cumulating bool, origin int64, zone *Zone) *Windows {
	return &Windows{
		slices:     grid{slide, origin, zone},
		periods:    grid{size, origin, zone},
		cumulating: cumulating,
		overlap:    size.Nominal() / slide.Nominal(),
	}
}

// Slide returns the nominal length of a slice in microseconds.
func (w *Windows) Slide() int64 { return w.slices.step.Nominal() }

// Overlap returns the nominal number of slices in a complete window.
func (w *Windows) Overlap() int64 { return w.overlap }

// EpochAligned reports whether all windows end at multiples of Slide since 1970.
func (w *Windows) EpochAligned() bool {
	return w.slices.zone == nil && w.slices.step.Months == 0 && w.slices.origin == 0
}

// Uniform reports whether all slices that overlap [from, to] are known to have the length Slide.
func (w *Windows) Uniform(from, to int64) bool { return w.slices.uniform(from-w.Slide(), to+w.Slide()) }

// Slice returns the slice [from, to) that contains t, which must be InRange. The first window of
// the slice ends at to.
func (w *Windows) Slice(t int64) (from, to int64) { return w.slices.cell(t) }

// Next returns the end of the slice that starts at bound.
func (w *Windows) Next(bound int64) int64 { return w.slices.advance(bound, 1) }

// LastEnd returns the end of the last window that contains t.
func (w *Windows) LastEnd(t int64) int64 {
	if w.cumulating {
		_, end := w.periods.cell(t)
		return end
	}
	_, end := w.slices.cell(t)
	return w.slices.advance(end, w.overlap-1)
}

// Start returns the start of the window with the given end.
func (w *Windows) Start(end int64) int64 {
	if w.cumulating {
		start, _ := w.periods.cell(end - 1)
		return start
	}
	return w.slices.advance(end, -w.overlap)
}
