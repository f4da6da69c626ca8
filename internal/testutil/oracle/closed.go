package oracle

const (
	minute = 60_000_000 // microseconds
	hour   = 60 * minute
)

// Closed returns the flights whose hourly window has fired while the input is still open. The
// example's watermark trails the latest flight by a minute.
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
