package coord

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestTooManyBad(t *testing.T) {
	manifest := &pb.Manifest{
		Sources: []*pb.Source{
			{Name: "in", Splits: []*pb.Split{{Rows: 900, Dead: 200}, {Rows: 600}}},
			{Name: "hopeless", Splits: []*pb.Split{{Rows: 3, Dead: 3, Ended: true}, {Ended: true}}},
			{Name: "early", Splits: []*pb.Split{{Rows: 3, Dead: 3, Ended: true}, {}}},
			{Name: "small", Splits: []*pb.Split{{Rows: 3, Dead: 2, Ended: true}}},
			{Name: "mostly good", PastRows: 1e6, Splits: []*pb.Split{{Rows: 3, Dead: 3, Ended: true}}},
			{Name: "mostly bad", PastRows: 2000, PastDead: 1500, Splits: []*pb.Split{{Rows: 3, Dead: 2}}},
		},
		Operators: []*pb.OperatorCounts{
			{Name: "in", RowsIn: 1300, Dead: 200},
			{Name: "few", RowsIn: 20, Dead: 10},
			{Name: "more", RowsIn: 20, Dead: 11},
			{Name: "clean", RowsIn: 1e6, Dead: 1000},
			{Name: "odd", RowsIn: 1300, Dead: 600},
		},
	}
	for _, c := range []struct {
		operator string
		limit    float64
		want     string // part of the error; empty: no error
	}{
		{"in", 0.1, `200 of 1500 records of source "in" are bad (13.3%), and --max-bad allows 10%`},
		{"in", 0.2, ""},
		{"in", 0, ""},
		{"hopeless", 0.1, `3 of 3 records of source "hopeless"`},
		{"hopeless", 1, ""},
		{"early", 0.1, ""},
		{"small", 0.1, ""},
		{"mostly good", 0.1, ""},
		{"mostly bad", 0.1, "1502 of 2003 records"},
		{"few", 0.1, ""},
		{"more", 0.1, `11 of 20 rows of operator "more"`},
		{"clean", 0.1, ""},
		{"odd", 0.1, `600 of 1300 rows of operator "odd"`},
		{"odd", 1, ""},
	} {
		m := &Machine{set: Settings{MaxBad: c.limit}, manifest: &pb.Manifest{}, tallies: map[string]tally{}}
		report := func(dead int64) *pb.Report {
			return &pb.Report{Operators: []*pb.OperatorCounts{{
				Name:   c.operator,
				Dead:   dead,
				Cause:  "line 7 of a.csv: it is odd",
				Remedy: "change a setting",
			}}}
		}
		err := m.tooManyBad(manifest, report(1))
		if c.want == "" {
			if err != nil {
				t.Errorf("%s with limit %v: %v", c.operator, c.limit, err)
			}
			continue
		}
		for _, part := range []string{c.want, "line 7 of a.csv: it is odd", "change a setting"} {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%s with limit %v: %v, want %q in it", c.operator, c.limit, err, part)
			}
		}
		m.manifest = manifest
		if err := m.tooManyBad(manifest, report(0)); err != nil {
			t.Errorf("%s without new bad records: %v", c.operator, err)
		}
	}
}

// The limit applies to the rows that partial aggregates stand for, and to each input of a join.
func TestShareOfLateRows(t *testing.T) {
	inputs := func(rows, late, otherRows int64) []*pb.InputCounts {
		return []*pb.InputCounts{{Rows: rows, Late: late}, {Rows: otherRows}}
	}
	for name, c := range map[string]struct {
		reported  []*pb.OperatorCounts
		bad, rows int64
	}{
		"partial aggregates": {[]*pb.OperatorCounts{{RowsIn: 30, LateLetters: 20, Inputs: inputs(900, 20, 0)}}, 20, 900},
		"two workers":        {[]*pb.OperatorCounts{{RowsIn: 30, LateLetters: 20, Inputs: inputs(30, 20, 0)}, {RowsIn: 70}}, 20, 100},
		"a small input":      {[]*pb.OperatorCounts{{RowsIn: 920, LateLetters: 20, Inputs: inputs(20, 20, 900)}}, 20, 20},
		"a replay":           {[]*pb.OperatorCounts{{RowsIn: 20, LateLetters: 20}}, 0, 20},
	} {
		if got := tallyOf(c.reported, 20, c.reported[0].RowsIn); got.bad != c.bad || got.rows != c.rows {
			t.Errorf("%s: %d of %d rows are bad, want %d of %d", name, got.bad, got.rows, c.bad, c.rows)
		}
	}
}
