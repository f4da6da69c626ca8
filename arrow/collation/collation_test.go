package collation

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// checkSorted checks that distinct strings are in ascending order, both by Compare and by their keys.
func checkSorted(t *testing.T, c *Collation, values []string) {
	t.Helper()
	wrong := 0
	for i := 1; i < len(values); i++ {
		a, b := values[i-1], values[i]
		if c.Compare(a, b) < 0 && c.Compare(b, a) > 0 && bytes.Compare(c.AppendKey(nil, a), c.AppendKey(nil, b)) < 0 {
			continue
		}
		wrong++
		if wrong <= 3 {
			t.Errorf("%s: %+q must sort before %+q", c.name, a, b)
		}
	}
	if wrong > 0 {
		t.Errorf("%s: %d of %d neighbors are in the wrong order", c.name, wrong, len(values)-1)
	}
}

func TestRecordedOrder(t *testing.T) {
	content, err := os.ReadFile(sampleFile)
	if err != nil {
		t.Fatal(err)
	}
	var sample map[string][]string
	if err := json.Unmarshal(content, &sample); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*Collation{icuRoot, glibcRoot} {
		if len(sample[c.name]) == 0 {
			t.Fatalf("the sample has no strings for %s", c.name)
		}
		checkSorted(t, c, sample[c.name])
	}
}

func TestExamples(t *testing.T) {
	checkSorted(t, byteOrder, []string{"", "Bob", "Zoe", "a c", "ab", "ann", "Émile"})
	checkSorted(t, icuRoot, []string{"", "a c", "ab", "ann", "Ann", "Bob", "Émile", "Zoe"})
	checkSorted(t, glibcRoot, []string{"", "\x01", "\u0378", "1 A", "1a", "ab", "a c", "ann", "Ann", "Bob", "Émile", "Zoe"})
}

// The lengths are on both sides of the longest run that one byte encodes.
func TestLongRunsOfCommonWeights(t *testing.T) {
	var values []string
	for _, variant := range []string{"A", "á"} {
		for position := 299; position >= 0; position-- {
			values = append(values, strings.Repeat("a", position)+variant+strings.Repeat("a", 299-position))
		}
	}
	checkSorted(t, icuRoot, values)
	checkSorted(t, glibcRoot, values)
}

// Keys are stored in state. If this test fails, existing buckets cannot be resumed.
func TestKeysAreStable(t *testing.T) {
	for _, golden := range []struct {
		collation   *Collation
		key, digest string
	}{
		{icuRoot,
			"76604c023b3c4677598a78d36b00fb0200130600fe0409005a6fc3ab20313262e4b8adff",
			"cd07a57c299d9971"},
		{glibcRoot,
			"402a1605061041391300fb020a0200fe0306009f55421e0227293bfe010000005a6fc3ab20313262e4b8adff",
			"f0806de134f2c14c"},
	} {
		c := golden.collation
		if got := fmt.Sprintf("%x", c.AppendKey(nil, "Zoë 12b中\xff")); got != golden.key {
			t.Errorf("%s: the key is %s", c.name, got)
		}
		digest := sha256.New()
		var key []byte
		for first := rune(0); first < 0x33000; first += 32 {
			key = c.AppendKey(key[:0], strings.Join(span(first, first+31), ""))
			digest.Write(key)
		}
		digest.Write([]byte(icuFile + glibcFile)) // for the contractions
		if got := fmt.Sprintf("%.8x", digest.Sum(nil)); got != golden.digest {
			t.Errorf("%s: the digest of all keys is %s", c.name, got)
		}
	}
}

func TestNames(t *testing.T) {
	for want, names := range map[*Collation]string{
		byteOrder:      "C POSIX ucs_basic",
		codePointOrder: "C.UTF-8 C.utf8 pg_c_utf8",
		icuRoot:        "en-US-x-icu en-x-icu und-x-icu unicode en_US-x-icu en_US.UTF-8-x-icu de-AT-x-icu en-150-x-icu",
		glibcRoot:      "en_US en_US.utf8 en_US.UTF-8 de_DE.utf8",
		nil: "default c en-US sv-x-icu fr-CA-x-icu en-US-u-va-posix-x-icu en-u-kn-x-icu en@colNumeric=yes-x-icu " +
			"en_CA.utf8 es_ES.utf8 en_US.iso88591 de_DE@euro",
	} {
		for name := range strings.FieldsSeq(names) {
			got, err := Named(name)
			if got != want || (want == nil && !strings.Contains(err.Error(), `COLLATE "C"`)) {
				t.Errorf("%s: got %v, %v", name, got, err)
			}
		}
	}
}

func TestShortStringsDoNotAllocate(t *testing.T) {
	key := make([]byte, 0, 256)
	for _, c := range []*Collation{icuRoot, glibcRoot} {
		allocations := testing.AllocsPerRun(10, func() {
			c.Compare("Émile Roux, Ли\u0323\u0306", "emile roux, ли\u0323\u0306")
			c.AppendKey(key, "Émile Roux")
		})
		if allocations > 0 {
			t.Errorf("%s: %v allocations", c.name, allocations)
		}
	}
}

func FuzzKeysAgreeWithCompare(f *testing.F) {
	f.Add("a\x00", "a")
	f.Add("\xff", "\ufffd")
	f.Add("\xe4\xb8", "中")
	f.Add("\u0f71\u0f71\u0f72\u0f72", "и\u0323\u0306\u0306")
	f.Fuzz(func(t *testing.T, a, b string) {
		for _, c := range []*Collation{byteOrder, icuRoot, glibcRoot} {
			order := c.Compare(a, b)
			if order != bytes.Compare(c.AppendKey(nil, a), c.AppendKey(nil, b)) || (order == 0) != (a == b) {
				t.Errorf("%s: comparing %+q with %+q gives %d", c.name, a, b, order)
			}
		}
	})
}

func BenchmarkCollations(b *testing.B) {
	for _, c := range []*Collation{byteOrder, icuRoot, glibcRoot} {
		key := c.AppendKey(nil, "")
		b.Run(c.name+"/key", func(b *testing.B) {
			for b.Loop() {
				key = c.AppendKey(key[:0], "Margaret Hamilton")
			}
		})
		b.Run(c.name+"/compare", func(b *testing.B) {
			for b.Loop() {
				c.Compare("Margaret Hamilton", "Marie Curie")
			}
		})
	}
}
