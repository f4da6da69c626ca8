package statement

import (
	"slices"
	"strconv"
	"strings"
)

// Type is the data type of a column.
type Type struct {
	Name      string   // in lower case
	Arguments []string // a length, a precision and a scale, or labels
	Unsigned  bool
}

// Definition is a column definition in a statement.
type Definition struct {
	Type    Type
	Charset string // as the catalog spells it; empty if the definition names none, or the binary one
	// HasCharset means that the definition names a character set or a collation.
	HasCharset bool
	NotNull    bool
	// MayBeNotNull also holds for a timestamp without NULL, which is nullable only if the session has
	// explicit_defaults_for_timestamp.
	MayBeNotNull bool
	// Fills means that a new column has a value other than null in the existing rows.
	Fills bool
	// Computes means that the column has an attribute that may assign values, such as an
	// expression.
	Computes bool
	// HasExpression means that the default is an expression, which may read other columns.
	HasExpression bool
}

// Each of these lists has types in which the values of those before them fit.
var (
	integers = []string{"tinyint", "smallint", "mediumint", "int", "bigint"}
	texts    = []string{"tinytext", "text", "mediumtext", "longtext"}
	blobs    = []string{"tinyblob", "blob", "mediumblob", "longblob"}
)

var synonyms = map[string]string{"integer": "int", "bool": "tinyint", "boolean": "tinyint", "numeric": "decimal"}

// ParseType parses a type as the catalog or Type.String spells it.
func ParseType(text string) Type { return parseDefinition(Dialect{}.tokenize(text)).Type }

func parseDefinition(ts tokens) (d Definition) {
	d.Type.Name = strings.ToLower(ts.next().text)
	if name, ok := synonyms[d.Type.Name]; ok {
		d.Type.Name = name
	}
	for _, argument := range ts.group().split() {
		d.Type.Arguments = append(d.Type.Arguments, argument.peek().text)
	}
	d.Type.applyDefaults()
	d.MayBeNotNull = d.Type.Name == "timestamp"
	d.Computes = d.Type.Name == "serial"
	for len(ts) > 0 {
		switch {
		case ts.acceptAny("unsigned", "zerofill"):
			d.Type.Unsigned = true
		case ts.accept("not", "null"):
			d.NotNull, d.MayBeNotNull = true, true
		case ts.accept("null"):
			d.NotNull, d.MayBeNotNull = false, false
		case ts.accept("default", "null"),
			ts.acceptAny("signed", "precision", "first", "visible", "invisible", "unique", "key"):
			// These assign no values.
		case ts.accept("default"):
			d.Fills = true
			ts.acceptAny("-", "+")
			if ts.group() == nil {
				ts.next()
				ts.group()
			} else {
				d.HasExpression = true
			}
		case ts.accept("character", "set"), ts.acceptAny("charset", "collate"):
			d.Charset, d.HasCharset = CharsetOf(ts.next().text), true
		case ts.accept("on", "update"): // it affects only later changes, which the log has
			ts.next()
			ts.group()
		case ts.acceptAny("comment", "after"):
			ts.next()
		default:
			d.Computes = true
			ts.next()
		}
	}
	d.Fills = d.Fills || d.MayBeNotNull || d.Computes
	return d
}

// CharsetOf returns the character set of a collation, or the catalog's name for a character set. It
// returns "" for binary strings.
func CharsetOf(name string) string {
	switch charset, _, _ := strings.Cut(strings.ToLower(name), "_"); charset {
	case "binary":
		return ""
	case "utf8":
		return "utf8mb3"
	default:
		return charset
	}
}

// applyDefaults gives a type the arguments that it has in the catalog.
func (t *Type) applyDefaults() {
	switch t.Name {
	case "char", "binary", "bit":
		if t.Arguments == nil {
			t.Arguments = []string{"1"}
		}
	case "decimal":
		if t.Arguments == nil {
			t.Arguments = []string{"10", "0"}
		}
	case "datetime", "timestamp", "time", "year":
		if t.Number(0) == 0 || t.Name == "year" {
			t.Arguments = nil
		}
	}
}

// String returns the type in SQL.
func (t Type) String() string {
	text := t.Name
	if len(t.Arguments) > 0 {
		arguments := slices.Clone(t.Arguments)
		for i, a := range arguments {
			if t.hasLabels() {
				arguments[i] = "'" + strings.NewReplacer(`\`, `\\`, "'", "''").Replace(a) + "'"
			}
		}
		text += "(" + strings.Join(arguments, ",") + ")"
	}
	if t.Unsigned {
		text += " unsigned"
	}
	return text
}

func (t Type) hasLabels() bool { return t.Name == "enum" || t.Name == "set" }

// Number returns a numeric argument, or 0 if there is none.
func (t Type) Number(i int) int {
	if i >= len(t.Arguments) {
		return 0
	}
	n, _ := strconv.Atoi(t.Arguments[i]) // the server has accepted it
	return n
}

// FitsIn reports whether a change from t to another type is certain to keep every value.
func (t Type) FitsIn(to Type) bool {
	for _, family := range [][]string{integers, texts, blobs} {
		if from := slices.Index(family, t.Name); from >= 0 {
			// The length in text(n) or blob(n) selects the smallest type that holds it.
			mayShrink := len(to.Arguments) > 0 && !slices.Contains(integers, to.Name)
			return !mayShrink && t.Unsigned == to.Unsigned && from <= slices.Index(family, to.Name)
		}
	}
	switch {
	case t.Name == "varchar" && slices.Contains(texts[1:], to.Name):
		return len(to.Arguments) == 0 // text(n) may stand for tinytext
	case t.Name == "json" && to.Name == "longtext": // in MariaDB, they are the same
		return true
	case t.Name != to.Name || t.Unsigned != to.Unsigned:
		return false
	case t.Name == "varchar", t.Name == "varbinary":
		return t.Number(0) <= to.Number(0)
	case t.Name == "decimal":
		return t.Number(0) <= to.Number(0) && t.Number(1) == to.Number(1)
	case t.hasLabels():
		return slices.Equal(t.Arguments, to.Arguments[:min(len(t.Arguments), len(to.Arguments))])
	}
	return slices.Equal(t.Arguments, to.Arguments)
}
