package postgres

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// The server imitates each hosted service with the role that identifies the service.
func TestAdviceForHostedServers(t *testing.T) {
	t.Parallel()
	hosted := servertest.StartPostgres(t)
	m := newMirrorRig(t, hosted, users, "create role app login", "alter system set wal_level = replica")
	hosted.Stop()
	if err := hosted.Resume(); err != nil {
		t.Fatal(err)
	}
	m.source.URL = strings.Replace(m.URL, "postgres@", "app@", 1)
	for _, c := range []struct{ role, setting, sql string }{
		{"rds_replication", "rds.logical_replication", "grant rds_replication to app"},
		{"cloudsqlsuperuser", "cloudsql.logical_decoding", "alter role app replication"},
		{"azure_pg_admin", "server parameter wal_level", "alter role app replication"},
		{"neon_superuser", "Neon project", "alter role app replication"},
	} {
		m.Exec("create role " + c.role)
		_, err := m.list()
		if err == nil || !strings.Contains(err.Error(), c.setting) {
			t.Fatalf("%s: got %v, want advice about %s", c.role, err, c.setting)
		}
		if got := strings.Join(remedy(t, err.Error()), "; "); got != c.sql {
			t.Errorf("%s: got the SQL %q, want %q", c.role, got, c.sql)
		}
		m.Exec(c.sql)
		if _, err := m.list(); err == nil || strings.Contains(err.Error(), "SQL:") {
			t.Errorf("%s: after the SQL, got %v, want only the setting", c.role, err)
		}
		m.Exec("drop role "+c.role, "alter role app noreplication")
	}
}
