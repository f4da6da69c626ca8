package server

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
)

// GTID is the global id of a transaction, which it keeps on all replicas.
type GTID struct {
	source [16]byte // with tag and number, for MySQL
	tag    mysql.Tag
	number int64
	maria  mysql.MariadbGTID
}

func (g GTID) String() string {
	if g.number == 0 {
		return g.maria.String()
	}
	set := mysql.NewMysqlGTIDSet()
	set.AddGTIDWithTag(g.source, g.tag, g.number)
	return set.String()
}

// GTIDs is a set of transactions. In MariaDB, it has the last one of each replication domain.
type GTIDs struct{ set mysql.GTIDSet }

// ParseGTIDs parses a set in the syntax of the connection's server.
func (c *Conn) ParseGTIDs(text string) (GTIDs, error) {
	parse := mysql.ParseMysqlGTIDSet
	if c.MariaDB {
		parse = mysql.ParseMariadbGTIDSet
	}
	set, err := parse(text)
	if err != nil {
		return GTIDs{}, fmt.Errorf("%q is not a set of this server's GTIDs", text)
	}
	return GTIDs{set}, nil
}

func (s GTIDs) String() string { return s.set.String() }

// Add adds a transaction to the set, and to its copies.
func (s GTIDs) Add(g GTID) {
	switch set := s.set.(type) {
	case *mysql.MysqlGTIDSet:
		if ranges := (*set)[g.source][g.tag]; len(ranges) > 0 && ranges[len(ranges)-1].Stop == g.number {
			ranges[len(ranges)-1].Stop++ // the library would sort them
		} else {
			set.AddGTIDWithTag(g.source, g.tag, g.number)
		}
	case *mysql.MariadbGTIDSet:
		set.Sets[g.maria.DomainID] = new(g.maria)
	}
}

// Contains reports whether the set has all transactions of another.
func (s GTIDs) Contains(other GTIDs) bool { return s.set.Contain(other.set) }

// Clone returns a copy of the set.
func (s GTIDs) Clone() GTIDs { return GTIDs{s.set.Clone()} }

// has reports whether a set of MySQL has a transaction.
func (s GTIDs) has(g GTID) bool {
	for _, r := range (*s.set.(*mysql.MysqlGTIDSet))[g.source][g.tag] {
		if r.Start <= g.number && g.number < r.Stop {
			return true
		}
	}
	return false
}

// Union returns the transactions that are in either set.
func (s GTIDs) Union(other GTIDs) GTIDs {
	union := s.set.Clone()
	domains, ok := union.(*mysql.MariadbGTIDSet)
	if !ok {
		_ = union.Update(other.String()) // it parses its own text
		return GTIDs{union}
	}
	for id, last := range other.set.(*mysql.MariadbGTIDSet).Sets {
		if own := domains.Sets[id]; own == nil || !own.Contain(last) {
			domains.Sets[id] = last
		}
	}
	return GTIDs{union}
}

// Offset is a place in the binlog of one server.
type Offset struct {
	File string `json:"file"`
	Byte uint64 `json:"byte"`
}

// fileNumber returns the number at the end of the file's name, which may outgrow its six digits.
func (o Offset) fileNumber() int {
	n, _ := strconv.Atoi(o.File[strings.LastIndexByte(o.File, '.')+1:]) // 0 if there is no file yet
	return n
}

// Before reports whether o precedes another offset.
func (o Offset) Before(other Offset) bool {
	if o.File == other.File {
		return o.Byte < other.Byte
	}
	return o.fileNumber() < other.fileNumber()
}

func parseOffset(file, bytes string) Offset {
	n, _ := strconv.ParseUint(bytes, 10, 64) // the server has sent a number
	return Offset{file, n}
}
