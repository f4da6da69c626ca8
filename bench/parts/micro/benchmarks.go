package micro

import "slices"

// Benchmarks returns this package's benchmarks in output order.
func Benchmarks() []Benchmark {
	return slices.Concat(tableBenchmarks(), lookupBenchmarks(), handleBenchmarks(), timerBenchmarks(),
		exchangeBenchmarks(), kernelBenchmarks(), segmentBenchmarks(), storeBenchmarks(), jobBenchmarks())
}
