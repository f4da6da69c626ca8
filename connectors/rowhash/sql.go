package rowhash

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// SQL builds the parts of queries that all servers spell alike.
type SQL struct {
	Table   Table
	Leading string // the quoted name of Table.Leading; unused without ranges
	// Row and Locator are expressions for the Hash of all columns, and of Table.Locator.
	Row, Locator string
}

// Within returns the condition for the rows of a range.
func (q SQL) Within(r Range) string {
	condition := "true"
	if r.After != nil {
		condition += " and " + q.Leading + " > " + types.Format(q.Table.Leading().Type, *r.After)
	}
	if r.Last != nil {
		condition += " and " + q.Leading + " <= " + types.Format(q.Table.Leading().Type, *r.Last)
	}
	return condition
}

// Where returns the condition for the rows of a selection.
func (q SQL) Where(s Selection) string {
	if s.Bits == 0 {
		return q.Within(s.Range)
	}
	prefixes := make([]string, len(s.Prefixes))
	for i, p := range s.Prefixes {
		prefixes[i] = strconv.FormatUint(p, 10)
	}
	return fmt.Sprintf("%s and %s in (%s)", q.Within(s.Range), q.prefix(s.Bits), strings.Join(prefixes, ","))
}

func (q SQL) prefix(bits int) string { return fmt.Sprintf("(%s >> %d)", q.Locator, HashBits-bits) }

// Sums returns the columns and the last clause of a query for Reader.Sums.
func (q SQL) Sums(bits int) (columns, groupBy string) {
	prefix := "0"
	if bits > 0 {
		prefix, groupBy = q.prefix(bits), " group by 1"
	}
	return fmt.Sprintf("%s, count(*), coalesce(sum(%s), 0) %% %d", prefix, q.Row, uint64(1)<<HashBits), groupBy
}

// ParseSum decodes a row of the query from SQL.Sums.
func ParseSum(prefixText, rowsText, hashText string) (prefix uint64, sum Sum, err error) {
	_, err = fmt.Sscan(prefixText+" "+rowsText+" "+hashText, &prefix, &sum.Rows, &sum.Hash)
	if err != nil {
		return 0, Sum{}, fmt.Errorf("decode a checksum: %w", err)
	}
	return prefix, sum, nil
}

// ParseBound decodes a bound of a range of the given type.
func ParseBound(t arrow.DataType, text string) (*types.Value, error) {
	v, ok := types.Parse(t, text)
	if !ok {
		return nil, fmt.Errorf("the key has a value that is not of type %s", types.Name(t))
	}
	return &v, nil
}
