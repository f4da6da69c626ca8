// Package vector converts between Arrow arrays and plain Go slices.
//
// A Vector holds a column in its physical layout, like the unified vector format of DuckDB: narrow
// numbers are widened to 64 bits and bitmaps are unpacked, so that a loop needs one variant per
// layout instead of one per type. Builder appends to vectors, one value at a time.
//
// Vector.Reset and Vector.Array are the boundary between logical and physical types. If a type is
// not stored in Arrow the way its layout describes, these two methods encode and decode it, and
// the operators behind them need no change.
package vector
