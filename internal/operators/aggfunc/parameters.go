package aggfunc

// Parameter is the role of an argument.
type Parameter uint8

// The parameters, and the fields of plan.Agg that they set.
const (
	Value     Parameter = iota // Column
	By                         // By
	Paired                     // none: Column becomes row(Value, Paired)
	Fraction                   // Quantile
	Count                      // N
	Default                    // Default
	Separator                  // Separator
)

// Parameters describes the arguments of an aggregate or window function.
type Parameters struct {
	List     []Parameter
	Required int
	Usage    string // completes "NAME takes"
}

// Accepts reports whether a call may have n arguments.
func (p Parameters) Accepts(n int) bool { return n >= p.Required && n <= len(p.List) }

var (
	noArguments   = Parameters{Usage: "no arguments"}
	oneValue      = Parameters{[]Parameter{Value}, 1, "one column or expression"}
	optionalValue = Parameters{oneValue.List, 0, oneValue.Usage}
	twoNumbers    = Parameters{[]Parameter{Value, By}, 2, "two numeric columns: (y, x)"}
	keyAndValue   = Parameters{[]Parameter{Value, Paired}, 2, "a key and a value"}

	valueAndBy = Parameters{[]Parameter{Value, By}, 2,
		"two columns: the one to return, and the one that selects the row"}
	valueAndSeparator = Parameters{[]Parameter{Value, Separator}, 2,
		"a column and a constant separator: (name, ', ')"}
	valueAndFraction = Parameters{[]Parameter{Value, Fraction}, 2,
		"a column and a number from 0 to 1: (ms, 0.99), or (0.99) within group (order by ms)"}
	valueAndOffset = Parameters{[]Parameter{Value, Count, Default}, 1,
		"a column, and optionally a constant number of rows and a default: (price, 1, 0)"}
)
