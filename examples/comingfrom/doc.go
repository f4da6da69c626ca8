// Package comingfrom tests docs/start/coming-from.md. Its tests contain every Go block of the page,
// and run its SQL on the input that it shows. The examples in Python run in test/docs.
package comingfrom
