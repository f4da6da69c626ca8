// Package comingfrom tests the guides in docs/coming-from. Its tests contain every Go block of the
// guides, and run their SQL and job files on the input that the guides show.
package comingfrom
