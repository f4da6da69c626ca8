// Package losses judges whether a job with default settings accounts for every record. It delivers one input
// under random schedules, and compares the results with a batch query over the rows that are not dead letters.
package losses
