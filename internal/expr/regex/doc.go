// Package regex implements Postgres' regular expressions, which its manual calls advanced regular
// expressions. They differ from those of package regexp in syntax, and in which match they choose.
//
// # Which match is chosen
//
// The match that begins first wins. Among those, the whole pattern prefers either the longest or
// the shortest, as its first quantifier with a preference does; an alternation prefers the longest.
// Only then is the match divided among the parts of the pattern, from left to right, each by its
// own preference. So a|ann matches all of "ann", and (.*?)(\d+) matches only "x1" in "x12".
//
// # Algorithm
//
// The parser builds a syntax tree of expr. Any subtree can be compiled to an automaton: a Thompson
// NFA that runs forward or backward, and is converted to a DFA lazily, in a cache of bounded size.
// A search has these steps:
//
//  1. One pass for each lookahead or lookbehind records the positions at which it holds.
//  2. One backward pass finds all positions at which a match begins.
//  3. A forward pass from the first of them finds the end of the match.
//  4. If groups are wanted, dissect divides the match along a tree of part. It splits a
//     concatenation where a forward pass of the left side meets a backward pass of the right side.
//
// Testing for a match, and finding the first one, therefore take time linear in the text. So does
// finding its groups, except under a repetition, where it is quadratic in the worst case, as is
// finding all matches. An automaton treats a back reference as a copy of its group, and dissect
// backtracks until the strings are equal, which may take exponential time. A Meter can end any
// search.
//
// # Limits
//
// Compile refuses the older basic and extended syntaxes (the flags b and e), named collating
// elements such as [[.space.]], and patterns that exceed maxSize, maxDepth or maxLookarounds.
// Character classes and case follow the Unicode version of Go, which may know more characters than
// a server does. Each byte of invalid UTF-8 in the text matches as U+FFFD.
package regex
