package checkpoint

import (
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// commits makes commits of random size at random distances, and returns the last manifest with the total rows of
// the source and of operator b, which gets its first rows later than a.
func commits(rng *rand.Rand, from time.Time, lasting time.Duration) (manifest *pb.Manifest, in, b int64) {
	manifest = &pb.Manifest{
		Sources:   []*pb.Source{{Name: "s", Splits: []*pb.Split{{Id: "0"}}}},
		Described: []*pb.Described{{Name: "b", Publishes: true}},
	}
	last := from
	for now := from; now.Before(from.Add(lasting)); {
		now = now.Add(time.Duration(1+rng.IntN(1500)) * time.Millisecond)
		next := proto.CloneOf(manifest)
		next.Epoch++
		n := rng.Int64N(1000)
		in += n
		next.Sources[0].Splits[0].Rows += n
		if len(next.Operators) == 0 {
			next.Operators = []*pb.OperatorCounts{{Name: "a"}}
		}
		next.Operators[0].RowsIn += n
		if now.Sub(from) > lasting/3 {
			if len(next.Operators) == 1 {
				next.Operators = append(next.Operators, &pb.OperatorCounts{Name: "b"})
			}
			next.Operators[1].RowsIn += n / 2
			b += n / 2
		}
		took := &pb.SnapshotTimes{Snapshot: next.Epoch, AlignUs: rng.Int64N(1e6)}
		Record(next, manifest, Observed{LagRows: -1, Lag: -1, Busy: -1, Slowest: took}, last, now)
		manifest, last = next, now
	}
	return manifest, in, b
}

// Downsampling preserves the committed totals and bounds the number of samples.
func TestHistoryPreservesTotals(t *testing.T) {
	from := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for seed := range tier.Pick[uint64](2, 20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		lasting := time.Duration(1+rng.IntN(58)) * time.Minute
		manifest, in, b := commits(rng, from, lasting)
		var gotIn, gotOut, gotB int64
		at := from.UnixMicro()
		for _, s := range manifest.History.Samples {
			if s.FromUs != at {
				t.Fatalf("seed %d: a sample begins at %d, the one before it ends at %d", seed, s.FromUs, at)
			}
			at = s.ToUs
			gotIn, gotOut = gotIn+s.RowsIn, gotOut+s.RowsOut
			if len(s.OperatorsIn) == 2 {
				gotB += s.OperatorsIn[1]
			}
		}
		if gotIn != in || gotOut != b || gotB != b {
			t.Errorf("seed %d: the samples have %d rows in, %d out and %d of b; committed were %d, %d and %d",
				seed, gotIn, gotOut, gotB, in, b, b)
		}
		if n := len(manifest.History.Samples); n > maxSamples || (lasting > 5*time.Minute && n < maxSamples/3) {
			t.Errorf("seed %d: %d samples for %s", seed, n, lasting)
		}
	}
}

// A history ends an hour before its last commit, and a pause of the job stays a gap.
func TestHistoryForgets(t *testing.T) {
	tier.Integration(t)
	from := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	manifest, _, _ := commits(rand.New(rand.NewPCG(1, 1)), from, 90*time.Minute)
	samples := manifest.History.Samples
	first, last := samples[0], samples[len(samples)-1]
	if d := time.Duration(last.ToUs-first.FromUs) * time.Microsecond; d < historySpan || d > historySpan+2*lastStep {
		t.Errorf("the history of a job that ran for 90 minutes spans %s", d)
	}
	resumed := proto.CloneOf(manifest)
	at := time.UnixMicro(last.ToUs).Add(10 * time.Minute)
	Record(resumed, manifest, Observed{}, at, at.Add(time.Millisecond))
	samples = resumed.History.Samples
	if s := samples[len(samples)-1]; s.FromUs != at.UnixMicro() {
		t.Errorf("a resumed job adds to a sample that begins at %d, before it was started at %d", s.FromUs, at.UnixMicro())
	}
}

func TestHistoryKeepsTheSlowestSnapshot(t *testing.T) {
	a := &pb.Sample{Slowest: &pb.SnapshotTimes{Snapshot: 1, UploadUs: 5, EncodeUs: 2}}
	b := &pb.Sample{Slowest: &pb.SnapshotTimes{Snapshot: 2, AlignUs: 6}}
	if got := merged(a, b).Slowest.Snapshot; got != 1 {
		t.Errorf("the slowest snapshot is %d, want 1", got)
	}
	if got := merged(b, &pb.Sample{}).Slowest.GetSnapshot(); got != 2 {
		t.Errorf("the slowest snapshot is %d, want 2", got)
	}
}
