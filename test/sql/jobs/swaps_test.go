package jobs_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestASlowBuildDelaysNoOtherResult(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\n"+strings.Repeat("a,1\n", 5000))
	play(t, sales+sums)
	edited := sales + sums + `create materialized view quick as select max(s) m from sums;
		create materialized view slow as select count(*) n from t`
	stop := launch(t, edited, 50)
	tier.Wait(t, "the quick view", func() bool {
		quick, err := open(t).Find("quick")
		return err == nil && quick.Building == ""
	})
	stop()
	expect(t, "quick", "m", "5000")
	if _, err := read(t, "slow", "n"); sabot.KindOf(err) != sabot.Retry {
		t.Errorf("reading the slow view gives the error %v, want its progress", err)
	}
	play(t, edited)
	expect(t, "slow", "n", "5000")
}

// The aggregation whose groups were the rows of the view is gone from the plan while the new one is
// built.
func TestReadersKeepTheSharedGroupsOfAReplacedView(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t1.csv", "k,v\n"+strings.Repeat("a,1\n", 5000))
	play(t, sales+sums)
	edited := sales + "create materialized view sums as select k, sum(v * 2) s from t group by k"
	stop := launch(t, edited, 50)
	tier.Wait(t, "the build", func() bool {
		v, err := open(t).Find("sums")
		return err == nil && v.Earlier != nil
	})
	stop()
	expect(t, "sums", "s", "5000")
	play(t, edited)
	expect(t, "sums", "s", "10000")
}
