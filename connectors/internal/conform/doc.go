// Package conform reconciles the types of self-describing files with the types of a source.
//
// Files of one data set often disagree. Fields are added and reordered over time, pandas writes an
// integer column as floats if it contains a null, and a list that is always empty has elements of
// the null type. Merge finds a type for all files, and Batch converts each file's rows to it.
//
// Export converts in the other direction, to the types that Parquet and Arrow files have. Either
// way, a type that the files lack is converted through its text form.
package conform
