package recovery

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestDeadLettersHideVariables(t *testing.T) {
	t.Setenv("SALT", "tiger42")
	w := runtest.SQLWorkspace(t, `create table t (k text) with (connector = 'file', url = 'DIR/in/', format = 'csv');
		create materialized view v as select (k || '${SALT}')::int n from t;`)
	w.Put("in/1.csv", "k\na\n"+strings.Repeat("b", 34)+"\n") // an error cuts the second value within the secret
	w.Expect("run", 0)
	for _, command := range []string{"preview", "dead-letters ls", "dead-letters ls --json", "dead-letters show"} {
		if out := w.Expect(command, 0, "a${SALT}"); strings.Contains(out, "tiger") {
			t.Errorf("%s prints %s", command, out)
		}
	}
}
