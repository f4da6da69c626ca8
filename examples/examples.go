// Package examples embeds the examples that are job files.
package examples

import _ "embed" // for go:embed

// Flights is the job file of examples/flights. It computes the same rows as the Go program there.
//
//go:embed flights/flights.sql
var Flights string
