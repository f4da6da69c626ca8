package types

import (
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// FromArrowName knows every type that a job supports.
func TestTypeNames(t *testing.T) {
	for _, want := range append(allTypes(),
		&arrow.Decimal128Type{Precision: 12, Scale: 3}) {
		if got, err := FromArrowName(ArrowName(want)); err != nil || !arrow.TypeEqual(got, want) {
			t.Errorf("%s is read as %v, %v", want, got, err)
		}
	}
	for _, name := range []string{"", "int128", "decimal(1, 2) ", "decimal(x, 2)"} {
		if got, err := FromArrowName(name); base.KindOf(err) != base.Invalid {
			t.Errorf("%q is read as %v, %v", name, got, err)
		}
	}
}

func allTypes() []arrow.DataType {
	all := []arrow.DataType{arrow.Null}
	for _, d := range table {
		all = append(all, d.Type)
	}
	return all
}

// An option can use every name that messages and plans print.
func TestNamed(t *testing.T) {
	for _, d := range table {
		for _, name := range append([]string{Name(d.Type), strings.ToUpper(ArrowName(d.Type)[:3]) + ArrowName(d.Type)[3:]}, d.Aliases...) {
			if got := Named(name); !arrow.TypeEqual(got, d.Type) {
				t.Errorf("%s is %v, want %s", name, got, d.Type)
			}
		}
	}
}

func TestUnknownTypes(t *testing.T) {
	for _, typ := range []arrow.DataType{arrow.FixedWidthTypes.MonthInterval, arrow.FixedWidthTypes.Float16} {
		if _, ok := Parse(typ, "1"); ok || LayoutOf(typ) != Unknown || IsNumeric(typ) {
			t.Errorf("%s is treated as a known type", typ)
		}
	}
}
