package column

import (
	"archive/zip"
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var update = flag.Bool("update", false, "record charsets.zip from MySQL")

// character is a code that the server stores, with what it shows to a client.
type character struct {
	code, text string
	roundTrips bool
}

// charactersOf asks the server for all codes of a code page, in ascending order. Of those beyond
// U+FFFF in GB 18030, it returns a sample.
func charactersOf(db *mysqltest.Session, name, maxWidth string) (all []character) {
	codes := []string{"select char(a.n) c from bytes a"}
	if maxWidth != "1" {
		codes = append(codes, "select char(a.n, b.n) from bytes a, bytes b where a.n > 127 and b.n > 63")
	}
	switch maxWidth {
	case "3":
		codes = append(codes, "select char(143, a.n, b.n) from bytes a, bytes b where a.n > 160 and b.n > 160")
	case "4":
		codes = append(codes, `select char(a.n, b.n, c.n, d.n) from bytes a, bytes b, bytes c, bytes d
			where a.n in (129, 130, 131, 132, 144, 227) and b.n between 48 and 57 and c.n between 129 and 254
			and d.n between 48 and 57`)
	}
	query := fmt.Sprintf(`select hex(c), hex(convert(s using utf8mb4)),
			hex(convert(convert(s using utf8mb4) using %s)) = hex(c)
		from (select c, convert(c using %[1]s) s from (%s) codes) texts
		where char_length(s) = 1 and hex(s) = hex(c) order by length(c), c`, name, strings.Join(codes, " union all "))
	for _, row := range db.Rows(query) {
		fields := strings.Split(row, ",")
		code, text := must(hex.DecodeString(fields[0])), must(hex.DecodeString(fields[1]))
		// The conversion lets some bytes pass that a column would not store.
		if isStray := len(code) == 1 && code[0] > 127 && maxWidth != "1" && string(text) == "?"; !isStray && len(text) > 0 {
			all = append(all, character{string(code), string(text), fields[2] == "1"})
		}
	}
	return all
}

// writeCodePage writes a table of charsetsFile.
func writeCodePage(archive *zip.Writer, name string, characters []character) {
	first := map[string]string{}
	for _, c := range characters {
		if _, ok := first[c.text]; !ok || (c.roundTrips && len(c.text) > 1) { // ASCII keeps its codes
			first[c.text] = c.code
		}
	}
	var table []byte
	var next uint32 // the code that would continue the line, or 0
	for _, c := range characters {
		r, _ := utf8.DecodeRuneInString(c.text)
		switch code := codeOf(c.code); {
		case r == '\n', r == '\r', r > 0xFFFF && len(c.code) == 4, r == '?' && c.code != "?":
			continue
		case first[c.text] != c.code:
			table, next = fmt.Appendf(table, "\n%x?", code), 0
		case code != next || next == 0:
			table, next = fmt.Appendf(table, "\n%x ", code), code+1
		default:
			next++
		}
		table = append(table, c.text...)
	}
	must(must(archive.Create(name)).Write(table[1:]))
}

// Each code of each character set reads as the server shows it, and has its own text in a key.
func TestCharsets(t *testing.T) {
	tier.Full(t)
	for _, kind := range []*mysqltest.Shared{{}, {MariaDB: true}} {
		t.Cleanup(kind.Stop)
		db := kind.Get(t).Database(t)
		db.Exec("set sql_mode = ''", "create table bytes (n int primary key)",
			"insert into bytes with recursive r (n) as (select 0 union all select n + 1 from r where n < 255) "+
				"select n from r")
		var recorded bytes.Buffer
		archive := zip.NewWriter(&recorded)
		for _, row := range db.Rows(`select character_set_name, maxlen from information_schema.character_sets
			where character_set_name <> 'binary' order by 1`) {
			switch name, maxWidth, _ := strings.Cut(row, ","); {
			case strings.HasPrefix(name, "utf"), name == "ucs2":
				checkUnicode(t, db, name)
			case *update:
				writeCodePage(archive, name, charactersOf(db, name, maxWidth))
			default:
				checkCodePage(t, name, charactersOf(db, name, maxWidth))
			}
		}
		if *update {
			must(0, archive.Close())
			must(0, os.WriteFile("charsets.zip", recorded.Bytes(), 0o666))
			return
		}
	}
}

func checkUnicode(t *testing.T, db *mysqltest.Session, name string) {
	want := "aż订\uFFFD😀"
	if slices.Contains([]string{"ucs2", "utf8mb3"}, name) {
		want = strings.TrimSuffix(want, "😀")
	}
	stored := string(must(hex.DecodeString(db.Rows(fmt.Sprintf("select hex(convert('%s' using %s))", want, name))[0])))
	c := charsets()[name]()
	if got, ok := c.decode(stored, true); !ok || got != want {
		t.Errorf("%s: %x is read as %q, want %q", name, stored, got, want)
	}
	if got, ok := c.encode(want); !ok || got != stored {
		t.Errorf("%s: %q is written as %x, want %x", name, want, got, stored)
	}
}

func checkCodePage(t *testing.T, name string, characters []character) {
	page, failures := charsets()[name](), 0
	for _, c := range characters {
		// The second character shows that the first has the right width.
		text, _ := page.decode(c.code+"1", false)
		key, ok := page.decode(c.code+"1", true)
		code, _ := page.encode(key)
		isUnassigned := name == "gb18030" && c.text == "?" && !ok
		if text != c.text+"1" || (code != c.code+"1" && !isUnassigned) {
			t.Errorf("%s: %x is read as %+q, want %+q; in a key it is %+q, which is written as %x", name, c.code,
				text, c.text, key, code)
			if failures++; failures == 5 {
				return
			}
		}
	}
}
