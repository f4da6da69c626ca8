// Package python runs the user's Python code in child processes, which need only Python's standard
// library. The code is not sandboxed.
//
// A child reads one line of JSON per request from descriptor 3, and answers on descriptor 4, so
// that print cannot corrupt the exchange. It exits when the pipe closes. If it crashes or is
// interrupted, it writes its traceback to descriptor 5.
//
//	{"id", "kind", ...}  ->  {} or {"error"}    creates the Runner of the module runner/KIND.py
//	{"id", ...}          ->  the result of that runner's method call
//
// Before it responds, a runner may ask questions. A question is a line that begins with "?", and its answer is the next
// line on descriptor 3.
//
// A nested value is an array of its children; see Shape. After a second, a function returns the
// results that it has so far, and the remaining rows are sent again. The timeout therefore applies
// to a row, regardless of the size of its batch.
//
// Every runner awaits the coroutines of the user's code, on the event loop of runner/coroutines.py.
// Threads lets many runners share an interpreter, each with a thread and a loop of its own.
package python
