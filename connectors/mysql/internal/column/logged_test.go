package column

import (
	"testing"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// The servers of the other tests are older than the type VECTOR of MySQL 9.
func TestTextAfterVector(t *testing.T) {
	const binaryID, utf8mb4ID = 63, 255
	event := &replication.TableMapEvent{
		ColumnCount:   2,
		ColumnName:    [][]byte{[]byte("embedding"), []byte("title")},
		ColumnType:    []byte{mysql.MYSQL_TYPE_VECTOR, mysql.MYSQL_TYPE_VARCHAR},
		ColumnMeta:    []uint16{4, 200},
		ColumnCharset: []uint64{binaryID, utf8mb4ID},
	}
	layout := NewLayout(event, map[uint64]string{binaryID: "binary", utf8mb4ID: "utf8mb4"})
	title := &Column{Name: "title", Type: statement.ParseType("varchar(50)"), Charset: "utf8mb4"}
	if logged, ok := layout.Find(title); !ok || logged.At != 1 {
		t.Errorf("Find returns %+v and %t", logged, ok)
	}
}
