package micro

import "slices"

// Benchmarks returns this package's benchmarks in output order.
func Works() []Work {
	return slices.Concat(tableWorks(), lookupWorks(), handleWorks(), timerWorks(), exchangeWorks(), kernelWorks(),
		segmentWorks(), storeWorks(), jobWorks())
}
