// Package planner compares the planner's output for job files with the files in testdata.
package planner
