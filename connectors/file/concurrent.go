package file

import (
	"cmp"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// maxConcurrentOpens limits the files that are fingerprinted or described at once.
const maxConcurrentOpens = 24

// concurrently calls f for the indices from 0 to n-1, and stops soon after an error. It returns the
// error of the lowest index, so that messages do not depend on scheduling.
func concurrently(n int, f func(i int) error) error {
	errs := make([]error, n)
	var failed atomic.Bool
	var all errgroup.Group
	all.SetLimit(maxConcurrentOpens)
	for i := 0; i < n && !failed.Load(); i++ {
		all.Go(func() error {
			if errs[i] = f(i); errs[i] != nil {
				failed.Store(true)
			}
			return nil
		})
	}
	_ = all.Wait() // the errors are in errs
	return cmp.Or(errs...)
}
