package kernel

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Checker type-checks expressions for SQL and Go.
//
// It keeps one typed tree for all expressions that it has seen, in which equal subexpressions are
// the same node (hash consing). Each node is checked once, bottom-up, so a caller that builds an
// expression may ask for the type of every step. A Checker is not safe for concurrent use.
//
// Checking and compiling are one step. The result type of an overload often depends on its
// constants, and a separate table of signatures would repeat those rules.
type Checker struct {
	column func(name string) (index int, t arrow.DataType)
	meter  *meter
	terms  map[string]*term
	scans  map[scanKey]*documentScan
	key    []byte // scratch
	// program numbers the expression that is being interned, if several are compiled together.
	program int
}

// term is a node of the typed tree.
type term struct {
	plan.Expr
	operands []*term
	id       int
	uses     int    // as an operand of other terms
	program  int    // the last that has used it
	repeated bool   // one program uses it more than once
	reads    string // one of the columns that it reads; empty for a constant
	several  bool   // it reads more than one column

	checked bool
	node    node // the resolved overload, with the implicit casts of its operands
	typ     arrow.DataType
	err     error
}

// NewChecker returns a checker for expressions over the columns for which typeOf returns a type. The
// type of a column must not change. The limit applies to all checks together, and may be nil.
func NewChecker(limit Limit, typeOf func(column string) arrow.DataType) *Checker {
	return newChecker(limit, func(name string) (int, arrow.DataType) { return 0, typeOf(name) })
}

func newChecker(limit Limit, column func(name string) (int, arrow.DataType)) *Checker {
	return &Checker{column: column, meter: newMeter(limit), terms: map[string]*term{},
		scans: map[scanKey]*documentScan{}}
}

// TypeOf returns the type of e. Unless the limit ends the check, an error is of kind Invalid.
func (c *Checker) TypeOf(e plan.Expr) (t arrow.DataType, err error) {
	defer catchStop(&err)
	_, t, err = c.root(c.intern(&e))
	return t, err
}

// root checks a whole expression, whose untyped elements and fields become strings.
func (c *Checker) root(e *term) (node, arrow.DataType, error) {
	n, t, err := c.check(e)
	if err == nil && e.Op != plan.OpCol {
		n, err = convert(n, t, types.WithoutNulls(t))
		t = types.WithoutNulls(t)
	}
	if err != nil {
		return nil, nil, base.WithKind(base.Invalid, err)
	}
	return n, t, nil
}

// intern returns the term for e, which it adds if necessary.
func (c *Checker) intern(e *plan.Expr) *term {
	operands := make([]*term, len(e.Args))
	for i := range e.Args {
		operands[i] = c.intern(&e.Args[i])
	}
	c.key = AppendOperation(c.key[:0], e)
	for _, o := range operands {
		c.key = binary.AppendUvarint(c.key, uint64(o.id))
	}
	c.meter.spend(len(c.key))
	if t, ok := c.terms[string(c.key)]; ok {
		return t
	}
	t := &term{Expr: *e, operands: operands, id: len(c.terms), reads: e.Column}
	t.Args = nil // the caller may modify them
	for _, o := range operands {
		o.repeated = o.repeated || (o.uses > 0 && o.program == c.program)
		o.uses, o.program = o.uses+1, c.program
		readsAnother := o.reads != "" && t.reads != "" && o.reads != t.reads
		t.several = t.several || o.several || readsAnother
		if t.reads == "" {
			t.reads = o.reads
		}
	}
	c.terms[string(c.key)] = t
	c.meter.hold(len(c.key))
	return t
}

// AppendOperation appends bytes that are equal for two expressions only if these compute the same
// from equal arguments. No such key is a prefix of another.
func AppendOperation(key []byte, e *plan.Expr) []byte {
	for _, s := range [...]string{string(e.Op), e.Column, e.Type, e.Part, e.Func, e.Lit.Kind, e.Lit.Str} {
		key = append(binary.AppendUvarint(key, uint64(len(s))), s...)
	}
	for _, n := range [...]int64{e.Lit.Int, int64(math.Float64bits(e.Lit.Float)), int64(e.Width)} {
		key = binary.AppendVarint(key, n)
	}
	for _, flag := range [...]bool{e.Lit.Bool, e.Lit.Narrow, e.Try} {
		key = strconv.AppendBool(key, flag)
	}
	return key
}

// check returns the node and the type of t, which it derives on the first call.
func (c *Checker) check(t *term) (node, arrow.DataType, error) {
	if !t.checked {
		t.node, t.typ, t.err = c.derive(t)
		t.checked = true
	}
	return t.node, t.typ, t.err
}

func (c *Checker) derive(e *term) (node, arrow.DataType, error) {
	switch e.Op {
	case plan.OpCol:
		i, t := c.column(e.Column)
		if t == nil {
			return nil, nil, fmt.Errorf("there is no column %q", e.Column)
		}
		return &column{i}, t, nil
	case plan.OpLit:
		// A string that adopts the type json is converted at once, and without a meter.
		if s := strings.TrimSpace(e.Lit.Str); strings.HasPrefix(s, "[") || strings.HasPrefix(s, "{") {
			c.meter.admitJSON([]byte(s))
		}
		return literal(e.Lit)
	}
	c.meter.check(0)
	n, t, err := c.apply(e)
	switch {
	case err != nil:
		return nil, nil, err
	case e.reads == "":
		return fold(n, t), t, nil
	}
	c.shareScan(n)
	if i, input := c.column(e.reads); !e.several && types.IsString(input) {
		n = &dictionaryCache{node: n, column: i, typ: t}
	}
	if e.repeated {
		n = &commonExpr{n}
	} else if e.uses > 1 {
		n = &crossExpr{commonExpr{n}}
	}
	return n, t, nil
}

// apply checks the operands of e, and then e itself.
func (c *Checker) apply(e *term) (node, arrow.DataType, error) {
	if isCase(e) {
		return c.caseOf(e)
	}
	args, argTypes, err := c.operands(e.Op, e.operands)
	switch {
	case err != nil:
		return nil, nil, err
	case e.Try && len(args) == 1:
		return tryCastOf(args[0], argTypes[0], e.Type)
	case e.Op == plan.OpCall:
		fixStringTypes(e, args, argTypes)
		markListConstants(e, args)
		return call(c.meter, e.Func, args, argTypes)
	}
	return operation(e, args, argTypes)
}

// caseOf compiles a chain of conditionals as one CASE, because the type of a string literal in one
// branch depends on all other branches.
func (c *Checker) caseOf(e *term) (node, arrow.DataType, error) {
	var conditions []node
	var tests []*term
	var branches []*term
	for ; isCase(e); e = e.operands[2] {
		n, t, err := c.check(e.operands[0])
		if err == nil {
			n, t, err = adoptType(n, t, types.Boolean)
		}
		if err != nil {
			return nil, nil, err
		}
		if !isBool(t) && !isNull(t) {
			return nil, nil, sqlstate.DatatypeMismatch.Errorf("a condition of case must be a boolean, not %s",
				types.Name(t))
		}
		conditions, tests = append(conditions, n), append(tests, e.operands[0])
		branches = append(branches, e.operands[1])
	}
	// As in PostgreSQL, ELSE comes first, which decides between types that convert to each other.
	branches = slices.Insert(branches, 0, e)
	values, valueTypes, err := c.operands(plan.OpIf, branches)
	if err != nil {
		return nil, nil, err
	}
	t, layout, err := unify(plan.OpIf, values, valueTypes)
	if len(conditions) == 1 {
		return &ifElse{conditions[0], values[1], values[0], layout}, t, err
	}
	return &deferred{build: func() node {
		whens := make([]condition, len(tests))
		for i, test := range tests {
			whens[i] = c.conditionOf(test, conditions[i])
		}
		constants := make([]*result, len(branches))
		for k, branch := range branches {
			if branch.reads == "" {
				constants[k] = constantValue(values[k])
			}
		}
		return newChoice(probesOf(whens), values, constants, layout)
	}}, t, err
}

// conditionOf describes the checked condition e, whose node is n.
func (c *Checker) conditionOf(e *term, n node) condition {
	if e.Op != plan.OpEq || (e.operands[0].reads == "") == (e.operands[1].reads == "") {
		return condition{node: n}
	}
	args, argTypes, _ := c.operands(e.Op, e.operands) // they have been checked
	if _, overloaded := findOverload(symbols[e.Op], argTypes); overloaded {
		return condition{node: n}
	}
	constant := 0
	if e.operands[1].reads == "" {
		constant = 1
	}
	return condition{n, args, argTypes, constant, e.operands[1-constant].id}
}

func isCase(e *term) bool { return e.Op == plan.OpIf && len(e.operands) == 3 }

func (c *Checker) operands(op plan.ExprOp, terms []*term) ([]node, []arrow.DataType, error) {
	args := make([]node, len(terms))
	argTypes := make([]arrow.DataType, len(terms))
	for i, a := range terms {
		n, t, err := c.check(a)
		if err != nil {
			return nil, nil, err
		}
		if a.Op == plan.OpCol && types.LayoutOf(t) == types.Unknown {
			return nil, nil, fmt.Errorf("%s: a column of type %s can only be selected, not used in expressions",
				op, types.Name(t))
		}
		args[i], argTypes[i] = n, t
	}
	fixTextConstants(terms, args, argTypes)
	return args, argTypes, nil
}

// MayFail reports whether the outermost operation of e fails for ordinary values of its columns, as
// a division does for zero. An overflow does not count. It returns false for an invalid expression.
func (c *Checker) MayFail(e plan.Expr) bool {
	varies := func(a plan.Expr) bool { return len(a.Columns()) > 0 }
	var may bool
	switch e.Op {
	case plan.OpDiv, plan.OpMod:
		may = len(e.Args) == 2 && varies(e.Args[1]) && !excludesZero(e.Args[1])
	case plan.OpCast:
		from, err := c.TypeOf(e.Args[0])
		fromText := err == nil && (types.IsString(from) || types.IsJSON(from))
		may = fromText && e.Type != types.ArrowName(types.String) && varies(e)
	case plan.OpCall:
		first := TraitsOf(e.Func).firstPartial
		may = first > 0 && first <= len(e.Args) && slices.ContainsFunc(e.Args[first-1:], varies)
		may = may || e.Func == plan.External
	}
	if !may {
		return false
	}
	_, err := c.TypeOf(e)
	return err == nil
}

func excludesZero(e plan.Expr) bool {
	return e.Func == "nullif" && len(e.Args) == 2 && e.Args[1].Lit.Kind == "int64" && e.Args[1].Lit.Int == 0
}

// fixStringTypes keeps a constant such as 'a'::text from taking the type of the other operand of
// ||.
func fixStringTypes(e *term, args []node, argTypes []arrow.DataType) {
	for k, n := range args {
		if c, ok := n.(*constString); ok && e.Func == "||" && e.operands[k].Op != plan.OpLit &&
			slices.ContainsFunc(argTypes, isComposite) {
			args[k] = &typedConstant{c}
		}
	}
}

// markListConstants lets IN recognize the items that are computed from literals, such as casts.
func markListConstants(e *term, args []node) {
	for k := 1; e.Func == "in" && k < len(args); k++ {
		if e.operands[k].reads == "" && !isConstant(args[k]) {
			args[k] = &typedConstant{args[k]}
		}
	}
}

// fixTextConstants keeps a constant such as 'a '::text from taking the type of a char(n) or citext operand,
// which compares differently.
func fixTextConstants(exprs []*term, args []node, argTypes []arrow.DataType) {
	if !slices.ContainsFunc(argTypes, func(t arrow.DataType) bool { return types.IsPadded(t) || types.Is(t, types.CIText) }) {
		return
	}
	for k, n := range args {
		if c, ok := n.(*constString); ok && exprs[k].Op != plan.OpLit {
			args[k] = &typedConstant{c}
		}
	}
}
