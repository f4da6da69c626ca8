package operator

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/kernel"
	"github.com/sabot-stream/sabot/internal/base"
)

// DeadLetters reports the selected rows that a kernel.RowErrors names, unless they are already in
// bad, and appends them to bad. It returns any other error unchanged.
func DeadLetters(err error, b *batch.Batch, bad []int32, out Collector) ([]int32, error) {
	if err == nil {
		return bad, nil
	}
	var rows *kernel.RowErrors
	if !errors.As(err, &rows) {
		return bad, err
	}
	for i, row := range rows.Rows {
		if !isSelected(b, row) || slices.Contains(bad, row) {
			continue
		}
		bad = append(bad, row)
		if err := out.Dead(b, int(row), rows.Reasons[i]); err != nil {
			return bad, err
		}
	}
	return bad, nil
}

// Without returns b's selection except for the rows in bad.
func Without(b *batch.Batch, bad []int32) []int32 {
	if len(bad) == 0 {
		return b.Sel
	}
	slices.Sort(bad)
	keep := make([]int32, 0, b.Len())
	Each(b, func(i int32) error {
		if _, in := slices.BinarySearch(bad, i); !in {
			keep = append(keep, i)
		}
		return nil
	})
	return keep
}

// Each calls f for each selected row, in order, and stops at the first error.
func Each(b *batch.Batch, f func(i int32) error) error {
	if b.Sel == nil {
		for i := range int32(b.N) {
			if err := f(i); err != nil {
				return err
			}
		}
		return nil
	}
	for _, i := range b.Sel {
		if err := f(i); err != nil {
			return err
		}
	}
	return nil
}

func isSelected(b *batch.Batch, row int32) bool {
	if b.Sel == nil {
		return true
	}
	_, in := slices.BinarySearch(b.Sel, row)
	return in
}

// Forward implements Watermark for operators that hold no rows back.
type Forward struct{}

func (Forward) Watermark(base.Time, Collector) error { return nil }

// Selected returns the selected rows of a batch, reusing dst.
func Selected(b *batch.Batch, dst []int32) []int32 {
	dst = dst[:0]
	_ = Each(b, func(i int32) error { dst = append(dst, i); return nil })
	return dst
}

// Resized returns a copy of s, extended to n elements.
func Resized[T any](s []T, n int) []T {
	more := make([]T, n)
	copy(more[:len(s)], s) // reslicing keeps the compiler from zeroing the rest again
	return more
}

// PassThrough returns its input.
type PassThrough struct{ Forward }

// Batch implements Operator.
func (PassThrough) Batch(_ int, b *batch.Batch, out Collector) error { return out.Emit(b) }
