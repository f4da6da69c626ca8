package server

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

func TestDefinitionsHideCredentials(t *testing.T) {
	store := httptest.NewServer(gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server())
	t.Cleanup(store.Close)
	url := "'s3://bucket/a.csv?anonymous=true&path_style=true&endpoint=http://ann:hunter2@" +
		store.Listener.Addr().String() + "'"
	startup := "copy (select 1 as a) to " + url + "; create view v as select /* password=hunter2 */ a from " + url
	c := connect(t, start(t, startup, Options{})).PgConn()
	expect(t, c, "table v", "1")
	for _, query := range []string{
		"select definition from pg_views where viewname = 'v'",
		"select view_definition from information_schema.views where table_name = 'v'",
		"select pg_get_viewdef('v'::regclass)",
		"show create view v",
	} {
		if got := answer(t, c, query); strings.Contains(got, "hunter2") || !strings.Contains(got, "bucket/a.csv") {
			t.Errorf("%s: got %q, want the URL without its password", query, got)
		}
	}
}
