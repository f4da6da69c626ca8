// Package assembly reads Parquet columns of any type and encoding as Arrow arrays.
//
// Parquet stores each leaf of a nested column separately, with two levels per value (Melnik et al.,
// "Dremel: Interactive Analysis of Web-Scale Datasets", VLDB 2010). The definition level counts the
// optional and repeated ancestors that are present. The repetition level is the depth of the list
// that the value continues, so 0 starts a row. For a nullable list of nullable integers:
//
//	rows        [1, null]  []  null
//	repetition   0  1      0   0
//	definition   3  2      1   0
//
// arrow-go decodes the levels and physical values. This package derives the validity and offsets
// of each struct, list and map from the levels of its first leaf, so any subset of the leaves can
// be read. A malformed page causes an error or a panic, which the caller recovers.
//
// The Arrow reader of arrow-go is not used. It mistakes some legacy lists for structs, limits INT96
// to the years 1677 to 2262, and rejects a whole file for one unknown annotation.
package assembly
