// Package window implements windowed aggregation.
package window
