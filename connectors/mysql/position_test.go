package mysql_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/mysql"
)

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	const recorded = `{"log":{"gtids":"g","open":"o","xa":[{"xid":"x","gtid":"g","before":"b"}],"trusted":[{"Schema":"s",` +
		`"Table":"t"}],"server":"s","witness":{"file":"f","byte":1,"events":2,"digest":3}},"columns":[{"name":"n",` +
		`"type":"t","collation":"c","not_null":true,"default_charset":"d"}],"table":{"phase":"copying","step":4,` +
		`"shape":"s","ledger":{"last_id":5,"drained":6,"spooled":7},"requested":[["r"]],"suspect":true,` +
		`"repairs":[{"relation":8,"key":["k"]}],"truncate":true,"resync":true,"restarts":9,"relation":10,` +
		`"ranges":[{"from":["f"],"until":["u"],"after":["a"],"whole":true}],"single":true,"scanning":true,` +
		`"after":["a"],"bound":["u"],"began":11,"rows":12,"mixed":true,"zero_dates":true,"created_by":13}}`
	// A repair decodes the position, and adds only its keys.
	source := mysql.Source{URL: "mysql://user@localhost/shop", Table: "orders"}
	got := source.Capabilities().Capture.Repair(recorded, [][]string{{"more"}})
	if string(got) != strings.Replace(recorded, `[["r"]]`, `[["r"],["more"]]`, 1) {
		t.Errorf("the position is read as %s", got)
	}
}
