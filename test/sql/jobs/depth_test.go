package jobs_test

import "testing"

func TestATooDeepRecursionFailsOnlyItsView(t *testing.T) {
	j := newTTLJob(t, `create materialized view total as select sum(v) from e;
		create materialized view steps with (max_depth = 2) as with recursive r(i) as
		(select v from e union all select i - 1 from r where i > 0) select count(*) from r`)
	j.play(0, "a,1")
	j.put(1, "b,9")
	j.Expect("run --until-idle", 2, `"steps"`, "max_depth")
	j.wantRows("table j.total", "10")
	j.wantRows("select name from sabot_views where view_state = 'failed'", "steps")

	j.Edit("max_depth = 2", "max_depth = 10")
	j.Expect("run --until-idle", 2, "--rebuild steps --allow-state-loss") // Its files may have expired.
	j.Expect("run --until-idle --rebuild steps --allow-state-loss", 0)
	j.wantRows("table j.steps", "12")
}
