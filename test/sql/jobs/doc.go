// Package jobs runs jobs that are written in SQL, edits them, and reads their views.
package jobs
