package jobs_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
)

func TestOnlyViewsWithAnUpsertKeyUpdateInPlace(t *testing.T) {
	t.Chdir(t.TempDir())
	script := sales + `
		create materialized view sums as select k, sum(v) s from t group by k;
		create materialized view small as select s, k from sums where s < 5;
		create materialized view keyless as select s from sums;
		create materialized view appended as select k, v from t;
		create materialized view joined as select k, s from sums join (select distinct v from t) seen on v = s;`
	for i, rows := range []string{"a,1\nb,1\nc,4", "a,3\nc,1\nd,0", "a,0\nb,9\nc,-4"} {
		write(t, fmt.Sprint("t", i, ".csv"), "k,v\n"+rows+"\n")
		play(t, script)
		if i == 0 {
			script += "create materialized view added as select k, s + 1 s from sums;"
		}
	}
	expect(t, "sums", "k s", "a,4 b,10 c,1 d,0")
	expect(t, "small", "k s", "a,4 c,1 d,0")
	expect(t, "added", "k s", "a,5 b,11 c,2 d,1")
	expect(t, "joined", "k s", "a,4 c,1 d,0")

	var inPlace []string
	manifest := open(t).Manifest()
	for _, table := range manifest.Tables {
		if checkpoint.UpdatesInPlace(table) {
			inPlace = append(inPlace, checkpoint.LabelOf(manifest, table.Operator))
		}
	}
	slices.Sort(inPlace)
	if want := []string{"added", "small", "sums"}; !slices.Equal(inPlace, want) {
		t.Errorf("the views %q update in place, want %q", inPlace, want)
	}
}
