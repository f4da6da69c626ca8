package checkpoint

import (
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestTwinsAgreeOnNewSplits(t *testing.T) {
	// A round has the new splits of two twins. A split that begins with + replaces an earlier version.
	for name, c := range map[string]struct {
		rounds []string
		want   string
	}{
		"equal listings":            {[]string{"a b | a b"}, "a b | a b"},
		"a file appears in between": {[]string{"a | a b", "a b | a b"}, "a b | a b"},
		"one twin has archived it":  {[]string{"a | a b", "a | a b"}, "a | a b"},
		"files keep appearing":      {[]string{"a | a b", "a b c | a b c d"}, "a b c | a b c"},
		"a file grows in between":   {[]string{" | a", "a | a +b", "a +b | a +b"}, "a b | a b"},
	} {
		t.Run(name, func(t *testing.T) {
			var agreement Agreement
			var round []Listing
			for i, text := range c.rounds {
				round = nil
				for names := range strings.SplitSeq(text, "|") {
					var l Listing
					for _, name := range strings.Fields(names) {
						s := split(strings.TrimPrefix(name, "+"))
						if s.Id != name {
							s.Replaces = s.Id
						}
						l.Now = append(l.Now, s)
					}
					round = append(round, l)
				}
				if settled := agreement.Settle(round); settled != (i == len(c.rounds)-1) {
					t.Fatalf("Settle returned %v in round %d", settled, i+1)
				}
			}
			if got := strings.Join(slices.Concat(ids(round[0].Now), []string{"|"}, ids(round[1].Now)), " "); got != c.want {
				t.Errorf("the twins add %q, want %q", got, c.want)
			}
		})
	}
}

func TestTwinsThatSeeOneSnapshot(t *testing.T) {
	busy := func(version string) Listing {
		known := []*pb.Split{{Id: "f", Version: version}}
		return Listing{Known: known, Now: known, Unsettled: []string{"f"}}
	}
	grown := func(from, to string) Listing {
		l := busy(from)
		l.Now = []*pb.Split{{Id: "f", Version: to, Replaces: "f"}}
		return l
	}
	full := func(id string) Listing { // it adds nothing
		known := []*pb.Split{split(id)}
		return Listing{Known: known, Now: known, More: true}
	}
	adding := func(id string, more bool) Listing { return Listing{Now: []*pb.Split{split(id)}, More: more} }
	for name, c := range map[string]struct {
		round  []Listing
		differ bool
	}{
		"one has archived a file":    {[]Listing{{}, adding("f", false)}, false},
		"both defer a file":          {[]Listing{busy("1"), busy("1")}, false},
		"one defers a file":          {[]Listing{adding("f", false), busy("1")}, true},
		"they read it to other ends": {[]Listing{busy("1"), busy("2")}, true},
		"it grows for both":          {[]Listing{grown("1", "3"), grown("2", "3")}, false},
		"it grows for one":           {[]Listing{busy("1"), grown("1", "2")}, true},
		"one has yet to add it":      {[]Listing{{Unsettled: []string{"f"}}, grown("1", "2")}, true},
		"equal pages":                {[]Listing{adding("f", true), adding("f", true)}, false},
		"one has a full page":        {[]Listing{{}, full("f")}, true},
		"both have a full page":      {[]Listing{full("f"), full("f")}, false},
		"they have other full pages": {[]Listing{full("g"), full("f")}, true},
		"other pages":                {[]Listing{adding("g", false), adding("f", true)}, true},
	} {
		for i := range c.round {
			c.round[i].Snapshot = true
		}
		agree := new(Agreement).Settle(c.round)
		if agree == c.differ || c.round[0].TwinsDiffer != c.differ || len(c.round[1].Now) != 1 {
			t.Errorf("%s: Settle returned %v, and left %+v", name, agree, c.round)
		}
	}
}

func TestATwinThatIsBeingBuiltDiffersAlone(t *testing.T) {
	round := []Listing{{Snapshot: true}, {Snapshot: true}, {Snapshot: true, Building: true, More: true}}
	if agree := new(Agreement).Settle(round); agree || round[0].TwinsDiffer || round[1].TwinsDiffer || !round[2].TwinsDiffer {
		t.Errorf("Settle returned %v, and left %+v", agree, round)
	}
}

func TestGrownSplit(t *testing.T) {
	extends := func(was, now string) bool { return strings.HasPrefix(now, was) }
	for versions, want := range map[[2]string]string{{"a", "a"}: "", {"a", "ab"}: "f", {"ab", "a"}: "f", {"a", "b"}: ""} {
		round := []Listing{
			{Now: []*pb.Split{{Id: "f", Version: versions[0]}}},
			{Now: []*pb.Split{{Id: "e"}, {Id: "f", Version: versions[1]}}},
		}
		if got := GrownSplit(round, extends); got != want {
			t.Errorf("GrownSplit of the versions %q returns %q, want %q", versions, got, want)
		}
	}
}

func TestOneGroupReadsASplitForAllTwins(t *testing.T) {
	manifest := liveManifest(&pb.Split{Id: "a", Group: 1}, &pb.Split{Id: "b", Group: 2})
	twin := &pb.Source{Name: "twin", Twins: "table", Splits: []*pb.Split{{Id: "a"}}}
	other := &pb.Source{Name: "other", Splits: []*pb.Split{{Id: "a"}}}
	manifest.Sources[0].Twins, manifest.Sources = "table", append(manifest.Sources, twin, other)
	ColocateTwins(manifest)
	Discovered(manifest, Listing{Source: "twin", Now: []*pb.Split{split("a"), split("b"), split("c")}}, func() uint32 { return 3 })
	var groups []uint32
	for _, s := range Splits(manifest) {
		groups = append(groups, s.Group)
	}
	if want := []uint32{1, 2, 1, 2, 3, 0}; !slices.Equal(groups, want) {
		t.Errorf("the splits have the groups %v, want %v", groups, want)
	}
}
