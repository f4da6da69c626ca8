// Package stateless implements filters, projections, unions and row functions.
package stateless
