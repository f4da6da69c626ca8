package mysql_test

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
)

func TestEverySettingIsClassified(t *testing.T) {
	text, err := os.ReadFile("testdata/settings.txt")
	if err != nil {
		t.Fatal(err)
	}
	var patterns []string
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "\t") {
			patterns = append(patterns, strings.Fields(line)...)
		}
	}
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		for _, row := range kind.Borrow(t).Database(t).Rows("show session variables") {
			name, _, _ := strings.Cut(row, ",")
			matches := func(pattern string) bool {
				ok, _ := path.Match(pattern, name)
				return ok
			}
			if !slices.ContainsFunc(patterns, matches) {
				t.Errorf("testdata/settings.txt does not say whether %s can change a value", name)
			}
		}
	})
}

func TestDefaultTimeZone(t *testing.T) {
	db := mariaDB.Borrow(t).Database(t)
	defer db.Exec("set global time_zone = default")
	for zone, want := range map[string]string{"+00:00": "", "+09:00": "<+09:00>-09:00", "-03:30": "<-03:30>+03:30"} {
		db.Exec("set global time_zone = '" + zone + "'")
		if got, _, err := (mysql.Database{URL: db.URL}).Settings(t.Context()); got.TimeZone != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", zone, got.TimeZone, err, want)
		}
	}
}
