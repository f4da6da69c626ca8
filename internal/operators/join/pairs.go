package join

import "github.com/apache/arrow-go/v18/arrow"

// pair is a row of the batch with a stored row of the other input. One of them may be missing.
type pair struct {
	visit  int32
	row    int32  // -1: none
	stored uint32 // NoSlot: none
	sign   int8
	time   int64
	end    int64 // of the window
}

// pairColumns has the columns that some expressions over two rows read.
type pairColumns struct {
	schema *arrow.Schema
	from   []pairSource
	// repeats is the input whose texts are dictionaries, because its rows match many others; -1: none
	repeats int
}

// pairSource is where a column comes from.
type pairSource struct {
	side   int   // 2: a bound of the window
	column int   // in the batches of the input
	stored int   // among the stored columns of the input
	before int64 // of a bound: its distance from the window's end
}
