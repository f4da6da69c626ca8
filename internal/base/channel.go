package base

// Signal wakes the receivers of channels with capacity 1, without blocking. Signals coalesce.
func Signal(channels ...chan struct{}) {
	for _, c := range channels {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// SendLatest sends v on a channel with capacity 1, replacing a value that has not been received. It
// never blocks if the caller is the only sender.
func SendLatest[T any](c chan T, v T) {
	select {
	case <-c:
	default:
	}
	c <- v
}
