package column

import (
	"encoding/hex"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// loggedTypes has the types that a table map event has for each kind. It excludes the temporal
// formats from before MySQL 5.6, whose length it does not state.
var loggedTypes = map[kind][]byte{
	integer: integerTypes, bits: {mysql.MYSQL_TYPE_BIT}, year: {mysql.MYSQL_TYPE_YEAR},
	float: {mysql.MYSQL_TYPE_FLOAT}, double: {mysql.MYSQL_TYPE_DOUBLE}, decimal: {mysql.MYSQL_TYPE_NEWDECIMAL},
	text: stringTypes, binary: stringTypes, enum: {mysql.MYSQL_TYPE_ENUM}, set: {mysql.MYSQL_TYPE_SET},
	uuid: {mysql.MYSQL_TYPE_STRING}, inet: {mysql.MYSQL_TYPE_STRING},
	date: {mysql.MYSQL_TYPE_DATE}, datetime: {mysql.MYSQL_TYPE_DATETIME2}, timestamp: {mysql.MYSQL_TYPE_TIMESTAMP2},
	duration: {mysql.MYSQL_TYPE_TIME2}, json: {mysql.MYSQL_TYPE_JSON}, geometry: {mysql.MYSQL_TYPE_GEOMETRY},
}

// Layout describes the rows that follow a table map event.
type Layout struct {
	event       *replication.TableMapEvent
	unsigned    map[int]bool
	charsets    map[int]string // of the columns whose collation is known
	enums, sets map[int][]string
}

// NewLayout returns the layout of an event. Charsets has the character set of each collation, by
// its id.
func NewLayout(e *replication.TableMapEvent, charsets map[uint64]string) *Layout {
	l := &Layout{event: e, unsigned: e.UnsignedMap(), charsets: map[int]string{}}
	l.enums, l.sets = e.EnumStrValueMap(), e.SetStrValueMap()
	for _, collations := range []map[int]uint64{collationsOf(e), e.EnumSetCollationMap()} {
		for i, id := range collations {
			l.charsets[i] = charsets[id]
		}
	}
	return l
}

// collationsOf returns the collation ids of the strings. The server counts a vector among them, but
// the library does not, and would give each later column the collation of its predecessor.
func collationsOf(e *replication.TableMapEvent) map[int]uint64 {
	asBlobs := *e
	asBlobs.ColumnType = slices.Clone(e.ColumnType)
	for i, t := range asBlobs.ColumnType {
		if t == mysql.MYSQL_TYPE_VECTOR {
			asBlobs.ColumnType[i] = mysql.MYSQL_TYPE_BLOB
		}
	}
	return asBlobs.CollationMap()
}

// Logged reads a column from the rows of a Layout.
type Logged struct {
	At     int // its index in a row, or -1 if the layout lacks it
	kind   kind
	labels []string
	comma  string // separates the members of a set
	width  int    // of a value whose trailing zeros the log omits
}

// Find looks up a column by its name. It reports false if the layout has it with another type.
func (l *Layout) Find(c *Column) (Logged, bool) {
	e := l.event
	i := slices.Index(e.ColumnNameString(), c.Name)
	found := Logged{At: i, kind: c.kind()}
	if i < 0 {
		return found, true
	}
	logged := e.ColumnType[i]
	if e.IsEnumColumn(i) {
		logged, found.labels = mysql.MYSQL_TYPE_ENUM, l.enums[i]
	} else if e.IsSetColumn(i) {
		logged, found.labels = mysql.MYSQL_TYPE_SET, l.sets[i]
		if charset := charsets()[c.Charset]; charset != nil {
			found.comma, _ = charset().encode(",")
		}
	}
	if logged == mysql.MYSQL_TYPE_STRING && c.Charset == "" {
		found.width = int(e.ColumnMeta[i] & 0xFF)
	}
	ok := slices.Contains(loggedTypes[found.kind], logged)
	switch charset := l.charsets[i]; {
	case found.kind == integer:
		own := slices.Index([]string{"tinyint", "smallint", "mediumint", "int", "bigint"}, c.Type.Name)
		ok = ok && l.unsigned[i] == c.Type.Unsigned && slices.Index(integerTypes, logged) <= own
	case found.kind == decimal:
		precision, scale := int(e.ColumnMeta[i]>>8), int(e.ColumnMeta[i]&0xFF)
		ok = ok && precision <= c.Type.Number(0) && scale == c.Type.Number(1)
	case found.kind == uuid, found.kind == inet:
		ok = ok && (found.width == 16 || c.Type.Name == "inet4")
	case c.Charset != "" && charset != "":
		ok = ok && charset == c.Charset
	}
	return found, ok
}

// Cell converts the column's value in a row that the library has decoded.
func (l *Logged) Cell(row []any) Cell {
	if l.At < 0 {
		return Cell{Null: true}
	}
	switch v := row[l.At].(type) {
	case Discarded:
		return v.Cell()
	case int32:
		return Cell{Number: uint64(v)}
	case int64:
		return l.number(uint64(v))
	case string:
		return l.text(v)
	case []byte:
		return l.text(stringOf(v))
	case int8:
		return Cell{Number: uint64(v)}
	case int16:
		return Cell{Number: uint64(v)}
	case int:
		return Cell{Number: uint64(v)}
	case uint8:
		return Cell{Number: uint64(v)}
	case uint16:
		return Cell{Number: uint64(v)}
	case uint32:
		return Cell{Number: uint64(v)}
	case uint64:
		return Cell{Number: v}
	case float32:
		return Cell{Number: math.Float64bits(float64(v))}
	case float64:
		return Cell{Number: math.Float64bits(v)}
	}
	return Cell{Null: true}
}

func (l *Logged) number(n uint64) Cell {
	switch {
	case l.kind == enum && 0 < n && n <= uint64(len(l.labels)): // 0 stands for an invalid label, and is empty
		return Cell{Number: n, Text: l.labels[n-1]}
	case l.kind == set:
		var members string
		for i, label := range l.labels {
			if n>>i&1 == 0 {
				continue
			}
			if members != "" {
				members += l.comma
			}
			members += label
		}
		return Cell{Number: n, Text: members}
	}
	return Cell{Number: n}
}

func (l *Logged) text(s string) Cell {
	if len(s) < l.width {
		s += strings.Repeat("\x00", l.width-len(s))
	}
	switch {
	case l.kind == uuid:
		h := hex.EncodeToString([]byte(s))
		s = h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
	case l.kind == inet:
		address, _ := netip.AddrFromSlice([]byte(s)) // otherwise, the Writer refuses its text
		s = address.String()
	case l.kind == json && s == "": // outside strict mode, a column that is not nullable gets this for null
		s = "null"
	case l.kind == json && strings.Contains(s, `"base64:type`):
		s = binaryInJSON.ReplaceAllStringFunc(s, wrapBase64)
	}
	return Cell{Text: s}
}

// binaryInJSON matches the string that stands for a binary value in a JSON document.
var binaryInJSON = regexp.MustCompile(`"base64:type\d+:[A-Za-z0-9+/=]{77,}"`)

// wrapBase64 breaks the lines of a match of binaryInJSON, as the server does and the library does
// not.
func wrapBase64(match string) string {
	start := strings.LastIndexByte(match, ':') + 1
	var lines []string
	for line := range slices.Chunk([]byte(match[start:len(match)-1]), 76) {
		lines = append(lines, string(line))
	}
	return match[:start] + strings.Join(lines, `\n`) + `"`
}
