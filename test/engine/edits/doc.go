// Package edits resumes jobs after edits, and checks which state they keep and which edits they
// refuse.
package edits
