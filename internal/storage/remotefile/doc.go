// Package remotefile gives the decoders of input files random access to objects in a bucket,
// without making them wait for one request after another.
//
// A File serves each read from the first of these that contains the bytes:
//
//  1. The parts that were downloaded before it was opened, such as all of a small object.
//  2. A Plan, by which a columnar decoder announces the spans that it will read side by side.
//  3. The current run of sequential reads. A run that has become long is read ahead.
//
// Package readahead sends all requests, so their bytes are charged to the budget of the process
// until the decoder gets to them. From then on, a File holds two pieces of its run, and one piece
// of each span.
//
// A Cache carries parts from the discovery of an object to its reader.
//
// The package knows nothing of formats or versions, and does not retry.
package remotefile
