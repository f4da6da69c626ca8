// Package planner compares the planner's output for YAML jobs with the files in testdata.
package planner
