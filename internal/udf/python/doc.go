// Package python runs functions in the style of PL/Python in child processes, which need only
// Python's standard library. The code is not sandboxed.
//
// A child reads one line of JSON per request from descriptor 3, and answers on descriptor 4, so
// that print cannot corrupt the exchange. It exits when the pipe closes.
//
//	{"id", "name", "body", "arguments", "result"}  ->  {} or {"error"}
//	{"id", "columns": [[...], ...]}                ->  [result or {"error"}, ...]
//
// A nested value is an array of its children. Any other value is text, except for integer and
// boolean arguments. After a second, a child answers the rows that it has done, and the rest is sent
// again. The timeout therefore applies to a row, regardless of the size of its batch.
package python
