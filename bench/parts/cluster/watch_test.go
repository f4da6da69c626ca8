package cluster

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestGapOf(t *testing.T) {
	tier.Integration(t)
	for name, c := range map[string]struct {
		marks    []int64
		from, to int64
		want     int64
	}{
		"none":                         {nil, 10, 30, 20},
		"before it":                    {[]int64{4}, 10, 30, 26},
		"one that began before":        {[]int64{4, 20, 25}, 10, 30, 16},
		"between two":                  {[]int64{9, 11, 21, 24}, 10, 26, 10},
		"until the end":                {[]int64{9, 11, 12}, 10, 30, 18},
		"what comes after is not seen": {[]int64{9, 11, 29, 99}, 10, 30, 18},
	} {
		at := func(s int64) time.Time { return time.Unix(s, 0) }
		var us []int64
		for _, s := range c.marks {
			us = append(us, at(s).UnixMicro())
		}
		if got := gapOf(marksOf(us), at(c.from), at(c.to)); got != time.Duration(c.want)*time.Second {
			t.Errorf("%s: %s, want %d s", name, got, c.want)
		}
	}
}

// The watched places do not depend on the number of partitions.
func TestProgressIsOfPlaces(t *testing.T) {
	tier.Integration(t)
	manifest := &pb.Manifest{Sources: []*pb.Source{{Splits: []*pb.Split{{Id: "a", Group: 3, Rows: 7}}}}}
	manifest.Stages = []*pb.Stage{{Id: 1, Partitions: []*pb.Partition{{Hi: checkpoint.HashSpace, WatermarkUs: 5}}}}
	one := progress(manifest)
	half := checkpoint.HashSpace / 2
	manifest.Stages[0].Partitions = []*pb.Partition{{Hi: uint64(half), WatermarkUs: 5, Group: 1},
		{Lo: uint64(half), Hi: checkpoint.HashSpace, WatermarkUs: 6, Group: 2}}
	two := progress(manifest)
	if len(one) != 1+probesPerStage || len(two) != 1+probesPerStage || one[0] != (probe{"split a", 3, 7}) {
		t.Fatalf("%v, %v", one, two)
	}
	for i := range one {
		if one[i].name != two[i].name {
			t.Errorf("share %d is %q and then %q", i, one[i].name, two[i].name)
		}
	}
	if first, last := two[1], two[probesPerStage]; first.position != 5 || first.group != 1 || last.position != 6 || last.group != 2 {
		t.Errorf("the first and last place are %v and %v", first, last)
	}
}

func TestQuantile(t *testing.T) {
	tier.Integration(t)
	var of []time.Duration
	for i := range 100 {
		of = append(of, time.Duration(99-i))
	}
	if p50, p99, none := report.Quantile(of, 0.5), report.Quantile(of, 0.99), report.Quantile[time.Duration](nil, 0.5); p50 != 50 || p99 != 99 ||
		none != 0 {
		t.Errorf("%d, %d, %d", p50, p99, none)
	}
}
