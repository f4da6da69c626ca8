package planner

// Events is for the tests that import jobfile, which imports this package.
var Events = events
