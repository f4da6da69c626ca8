package postgres

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
)

// baseType is the type of a column or of an array's elements, with domains resolved.
type baseType struct {
	Base     uint32 `json:"base"`
	Modifier int32  `json:"mod"`
	TypeName string `json:"typename,omitempty"` // in SQL, with its schema unless it is built in
	Kind     string `json:"kind,omitempty"`
}

// These kinds of types have no fixed OID. Except for citext, a kind is pg_type.typtype.
const (
	enumKind      = "e"
	compositeKind = "c"
	citextKind    = "citext"
)

// arrayElement is the element type of an array.
type arrayElement struct {
	baseType
	Delimiter  string `json:"delim"`
	Dimensions int    `json:"dims"` // as declared; the server does not enforce it
}

// builtinTypes has the column types that depend on nothing but an OID.
var builtinTypes = map[uint32]arrow.DataType{
	pgtype.BoolOID:        types.Boolean,
	pgtype.Int2OID:        arrow.PrimitiveTypes.Int16,
	pgtype.Int4OID:        arrow.PrimitiveTypes.Int32,
	pgtype.Int8OID:        types.Int64,
	pgtype.Float4OID:      arrow.PrimitiveTypes.Float32,
	pgtype.Float8OID:      types.Float64,
	pgtype.TextOID:        types.String,
	pgtype.NameOID:        types.String,
	pgtype.QCharOID:       types.String,
	pgtype.VarcharOID:     types.Varchar,
	pgtype.BPCharOID:      types.BlankPadded,
	pgtype.ByteaOID:       types.Binary,
	pgtype.NumericOID:     types.Numeric,
	pgtype.TimeOID:        types.Time,
	pgtype.DateOID:        types.Date,
	pgtype.TimestampOID:   types.Timestamp,
	pgtype.TimestamptzOID: types.TimestampTZ,
	pgtype.IntervalOID:    types.Interval,
	pgtype.JSONOID:        types.JSONText,
	pgtype.JSONBOID:       types.JSON,
	pgtype.UUIDOID:        types.UUID,
	pgtype.InetOID:        types.Inet,
	pgtype.CIDROID:        types.CIDR,
	pgtype.Int4rangeOID:   types.Int4Range,
	pgtype.Int8rangeOID:   types.Int8Range,
	pgtype.NumrangeOID:    types.NumRange,
	pgtype.DaterangeOID:   types.DateRange,
	pgtype.TsrangeOID:     types.TSRange,
	pgtype.TstzrangeOID:   types.TSTZRange,
}

// modifierOffset is added to the length or precision in a type modifier.
const modifierOffset = 4

// defaultType returns the type that a new run reads the column as.
func (c *sourceColumn) defaultType() arrow.DataType {
	switch {
	case c.Element != nil && c.Element.Dimensions <= 1:
		return types.ListOf(c.element().defaultType())
	case c.Element != nil, c.Nondeterministic:
		return c.opaqueType()
	case c.Kind == enumKind:
		return types.Enum(c.TypeName, c.Enum...)
	case c.Kind == citextKind:
		return types.WithCollation(types.CIText, c.Collation)
	case c.Base == pgtype.BPCharOID && c.Modifier > modifierOffset:
		return types.WithCollation(types.Char(int(c.Modifier-modifierOffset)), c.Collation)
	case c.Base == pgtype.NumericOID && c.Modifier >= modifierOffset:
		return declaredNumeric(c.Modifier - modifierOffset)
	case builtinTypes[c.Base] != nil:
		return types.WithCollation(builtinTypes[c.Base], c.Collation)
	}
	return c.opaqueType()
}

// declaredNumeric decodes a modifier with the precision in its upper half, and a signed scale of 11 bits.
func declaredNumeric(modifier int32) arrow.DataType {
	precision, scale := modifier>>16, modifier<<21>>21
	if scale < 0 { // the values are integers that end with zeros
		precision, scale = precision-scale, 0
	}
	if precision > numeric.MaxPrecision {
		return types.Numeric
	}
	return types.DeclaredNumeric(precision, scale)
}

// opaqueType returns the type that holds any value of the column, without knowing its meaning.
func (c *sourceColumn) opaqueType() arrow.DataType {
	switch {
	case c.Element != nil:
		return types.Opaque(c.Element.TypeName + "[]")
	case c.Nondeterministic: // Sabot lacks its equality
		return types.Opaque(c.TypeName + " collate " + c.Collation)
	case c.Kind == compositeKind:
		return types.OpaqueRow(c.TypeName)
	}
	return types.Opaque(c.TypeName)
}

// element returns a column with the type of an array's elements, or else c.
func (c *sourceColumn) element() *sourceColumn {
	if c.Element == nil {
		return c
	}
	e := *c
	e.baseType, e.Element = c.Element.baseType, nil
	return &e
}

func (c *sourceColumn) isEnum() bool { return len(c.Enum) > 0 }

// isText reports whether a type is text or varchar. A column may change between the two unnoticed.
func isText(oid uint32) bool { return oid == pgtype.TextOID || oid == pgtype.VarcharOID }

// decodes reports whether values of the type with an OID are values of the column.
func (c *sourceColumn) decodes(oid uint32) bool {
	return oid == c.Type || oid == c.Base || (isText(oid) && isText(c.Base))
}

// readableAs reports whether the column can be decoded as t.
func (c *sourceColumn) readableAs(t arrow.DataType) bool {
	own := c.defaultType()
	switch {
	case t.ID() == arrow.LIST:
		return c.Element != nil && c.element().readableAs(leafType(t))
	case arrow.TypeEqual(own, t), types.IsJSON(own) && types.IsJSON(t):
		return true
	case t.ID() == arrow.STRING: // verbatim
		return types.IsExtension(own) || nestedOrJSON(own) || c.Base == pgtype.TimeOID
	case c.Element != nil:
		return arrow.TypeEqual(t, c.opaqueType())
	case types.IsText(own):
		asVarchar := isText(c.Base) && arrow.TypeEqual(t, types.WithCollation(types.Varchar, c.Collation))
		return asVarchar || arrow.TypeEqual(t, types.WithCollation(types.String, c.Collation))
	case c.Base == pgtype.NumericOID:
		return arrow.TypeEqual(t, types.Numeric)
	}
	return own.ID() == arrow.TIMESTAMP && t.ID() == arrow.TIMESTAMP // a local time counts as UTC
}

// refine completes a type that SQL has declared for the column. Declaring it as text or varchar must not
// change its order, and an enum has the labels of the server.
func (c *sourceColumn) refine(declared arrow.DataType) arrow.DataType {
	own := c.defaultType()
	switch {
	case declared.ID() == arrow.LIST:
		return types.MapLeaves(declared, c.element().refine)
	case declared.ID() == arrow.STRING && isText(c.Base) && !c.Nondeterministic, types.IsEnum(declared):
		return own
	case declared.ID() == arrow.STRING:
		return types.WithCollation(declared, types.Collation(own))
	}
	return declared
}

// parser returns a parser for reading the column as t.
func (c *sourceColumn) parser(t arrow.DataType) (p valueParser) {
	if c.Element != nil && t.ID() == arrow.LIST {
		p = c.element().parser(leafType(t))
		p.delimiter = c.Element.Delimiter[0]
		return p
	}
	p.padded = c.Base == pgtype.BPCharOID && !types.Is(t, types.BlankPadded)
	if types.IsEnum(t) {
		p.labels = map[string]types.Value{}
		for _, l := range c.Enum {
			p.labels[l.Text] = types.EnumValue(l)
		}
	}
	return p
}

// asOf returns the column without the labels that were added or renamed after the transaction xid
// began, and before the transaction next. The upper bound rules out old ids that have wrapped
// around.
func (c *sourceColumn) asOf(xid, next uint32) *sourceColumn {
	isLater := func(namer uint32) bool { return int32(namer-xid) > 0 && int32(next-namer) > 0 }
	if !slices.ContainsFunc(c.namers, isLater) {
		return c
	}
	earlier := *c
	earlier.Enum = nil
	for i, label := range c.Enum {
		if !isLater(c.namers[i]) {
			earlier.Enum = append(earlier.Enum, label)
		}
	}
	return &earlier
}

// hasLabels reports whether a value of an enum column, or each element of an array, is a current
// label.
func (c *sourceColumn) hasLabels(value []byte) bool {
	isLabel := func(text string) bool {
		return slices.ContainsFunc(c.Enum, func(l types.Label) bool { return l.Text == text })
	}
	if c.Element == nil {
		return isLabel(string(value))
	}
	var labels pgtype.FlatArray[pgtype.Text]
	return pgtype.NewMap().Scan(pgtype.TextArrayOID, pgtype.TextFormatCode, value, &labels) == nil &&
		!slices.ContainsFunc(labels, func(l pgtype.Text) bool { return l.Valid && !isLabel(l.String) })
}
