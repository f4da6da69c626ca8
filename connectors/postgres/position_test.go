package postgres

import "testing"

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	const recorded = `[{"lsn":"0/1","until":"0/2","history":{"database":"1/2","started":"3","timeline":{"id":"2",` +
		`"began":"0/9"},"standby":true,"since":"0/3","last":{"lsn":"0/4","xid":5,"time":6},"publications":7,` +
		`"marks":["0/8"]}},{"copying":true,"step":9,"after":["a"],"copied":10,"truncate":true,"resync":true,` +
		`"refresh":true,"repair":{"keys":[["k"]],"partitions":[11],"bounds":["b"],"intact":["i"],"wide":true},` +
		`"ledger":{"last_id":12,"drained":13,"spooled":14},"table":{"oid":15,"file":27,"toast":28,"key":["k"],` +
		`"constraints":[16],"columns":[{"name":"n","n":17,"v":"v","type":18,"base":29,"mod":30,"typename":"t",` +
		`"kind":"e","element":{"base":29,"mod":30,"typename":"t","kind":"e","delim":"d","dims":19},` +
		`"enum":[{"Text":"t","Order":1.5}],"labels":["l"],"collation":"c","nondeterministic":true,"nested":["n"],` +
		`"generated":21,"inputs":["i"]}],"partitions":[{"oid":22,"file":27,"toast":28,"v":"v","bound":"b"}],` +
		`"partitioned_by":"p","publication":{"v":"v","members":[23],"path":"p"},"lineage":{"copied":24,` +
		`"attributes":25,"others":[{"name":"n","n":26,"dropped":true,"optional":true}]}}}]`
	if p, err := decodePosition(recorded); err != nil || p.encode() != recorded {
		t.Errorf("the position is read as %s, with the error %v", p.encode(), err)
	}
}
