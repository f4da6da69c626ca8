package server

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
)

// Partitioning describes a table that is partitioned by ranges or lists of an integer, which is a function
// of one column.
type Partitioning struct {
	Column     string
	Function   column.PartitionFunction
	Partitions []Partition
}

// Partition holds the rows for which the function of a Partitioning has certain values.
type Partition struct {
	Name string `json:"name"`
	// Ranges has the least and the greatest value of each range. Only a list has more than one.
	Ranges [][2]int64 `json:"ranges"`
	IsList bool       `json:"list,omitempty"`
	Null   bool       `json:"null,omitempty"` // it has the rows for which the function is null
}

// Has reports whether the partition has the rows for a result of the function.
func (p Partition) Has(value int64, isNull bool) bool {
	for _, r := range p.Ranges {
		if !isNull && r[0] <= value && value <= r[1] {
			return true
		}
	}
	return isNull && p.Null
}

// Follows reports whether the partition is a range that begins where another one ends.
func (p Partition) Follows(other Partition) bool {
	if p.IsList || other.IsList {
		return false
	}
	last := other.Ranges[0][1]
	return last != math.MaxInt64 && p.Ranges[0][0] == last+1 // the first range does not follow MAXVALUE
}

// partitionExpression matches a column, or a function of it.
var partitionExpression = regexp.MustCompile("^(?:floor\\()?(?:(\\w+)\\()?`([^`]+)`\\)*$")

// readPartitions sets Table.Partitioning in a catalog.
func (c *Conn) readPartitions(catalog Catalog) error {
	var names []connectors.TableName
	for _, t := range catalog.tables {
		if t.IsPartitioned {
			names = append(names, t.Name)
		}
	}
	if names == nil {
		return nil
	}
	rows, err := c.rows(`select table_schema, table_name, partition_name, partition_method, partition_expression,
		partition_description from information_schema.partitions where ` + condition("table_schema", names) + `
		and partition_name is not null and coalesce(subpartition_ordinal_position, 1) = 1
		order by partition_ordinal_position`)
	partitions := map[*Table][][]string{}
	for _, row := range rows {
		if t := catalog.Table(connectors.TableName{Schema: row[0], Table: row[1]}); t != nil {
			partitions[t] = append(partitions[t], row[2:])
		}
	}
	for t, rows := range partitions {
		t.Partitioning = t.parsePartitioning(rows, c.MariaDB)
	}
	return err
}

// parsePartitioning returns nil if it does not understand a method, a function or a bound.
func (t *Table) parsePartitioning(rows [][]string, isMariaDB bool) *Partitioning {
	method, match := rows[0][1], partitionExpression.FindStringSubmatch(rows[0][2])
	isList := strings.HasPrefix(method, "LIST")
	if match == nil || t.Column(match[2]) == nil || (!isList && !strings.HasPrefix(method, "RANGE")) {
		return nil
	}
	// The catalog also shows the bound 2^63 - 1 as MAXVALUE.
	if n := len(rows); !isList && n > 1 && rows[n-2][3] == "MAXVALUE" {
		return nil
	}
	p := &Partitioning{Column: match[2], Function: column.PartitionFunction(strings.ToLower(match[1]))}
	if !t.Column(p.Column).Supports(p.Function) {
		return nil
	}
	least := int64(math.MinInt64)
	for i, row := range rows {
		if isList && isMariaDB && (row[3] == "0" || row[3] == "MAXVALUE") {
			continue // the catalog describes a DEFAULT partition like this, so its values are unknown
		}
		partition := Partition{Name: row[0], IsList: isList, Null: !isList && i == 0}
		for bound := range strings.SplitSeq(row[3], ",") {
			switch n, ok := parseBound(bound); {
			case bound == "NULL":
				partition.Null = true
			case bound == "MAXVALUE":
				partition.Ranges = [][2]int64{{least, math.MaxInt64}}
			case !ok, n < 0 && t.Column(p.Column).Type.Unsigned: // the catalog shows bounds from 2^63 on as negative
				return nil
			case isList:
				partition.Ranges = append(partition.Ranges, [2]int64{n, n})
			default:
				partition.Ranges, least = [][2]int64{{least, n - 1}}, n
			}
		}
		p.Partitions = append(p.Partitions, partition)
	}
	return p
}

// dateBound matches the bounds that column.DateDigits can represent exactly.
var dateBound = regexp.MustCompile(`^'\d{4}-\d\d-\d\d( \d\d:\d\d:\d\d)?'$`)

func parseBound(bound string) (int64, bool) {
	if dateBound.MatchString(bound) {
		return column.DateDigits(strings.Trim(bound, "'")), true
	}
	n, err := strconv.ParseInt(bound, 10, 64)
	return n, err == nil && n != math.MinInt64 && n != math.MaxInt64 // these also stand for values beyond them
}
