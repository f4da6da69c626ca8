package oracle

const (
	minute = 60_000_000 // microseconds
	hour   = 60 * minute
)

// Closed returns the flights whose hour is over when the example waits for more input: its watermark is a
// minute behind the latest flight.
func Closed(flights []Flight) (closed []Flight) {
	latest := flights[0].Date
	for _, f := range flights {
		latest = max(latest, f.Date)
	}
	for _, f := range flights {
		if f.Date-mod(f.Date, hour)+hour <= latest-minute {
			closed = append(closed, f)
		}
	}
	return closed
}
