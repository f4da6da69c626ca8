// Package jsonstream splits a stream of JSON documents into records, in bounded memory.
//
// Documents may be on separate lines, pretty-printed or concatenated. Without a path, a record is a
// document or an element of a top-level array. With a path such as "data.items", the records are
// the elements of that array in each document. Only a record has to fit in memory.
//
// A [Splitter] does no I/O. Its output depends only on the bytes of the stream, and not on how they
// are buffered, so a byte offset and a [State] are an exact position.
//
// # Error recovery
//
// Invalid JSON has no defined end. As in a compiler's panic mode, the splitter skips to the next
// synchronization point, and reports the skipped text as one bad record:
//
//   - A document ends with its line, or at "}{". If it is pretty-printed, it ends before the next
//     document with the same indentation.
//   - An element ends where its brackets balance, or before the next element with the same
//     indentation.
//
// Commas between elements are optional. The splitter validates neither UTF-8 nor the type of a
// record, which is left to the decoder.
//
// # Rationale
//
// Splitting is separate from decoding, so that a position inside a huge document is as cheap as a
// line number. encoding/json can neither resume at an offset nor continue after a syntax error, and
// parsers that build a tape or a tree need the whole document in memory.
package jsonstream
