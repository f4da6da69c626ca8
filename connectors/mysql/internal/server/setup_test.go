package server

import (
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestAdviceForRDSHasNoSetStatement(t *testing.T) {
	tier.Integration(t)
	for _, c := range []struct{ variable, value, want string }{
		{"basedir", "/rdsdbbin/mysql-8.4.3.R1/", "automated backups"},
		{"aurora_version", "3.08.0", "set binlog_format to ROW in the cluster's parameter group"},
	} {
		s := &Settings{variables: map[string]string{c.variable: c.value, "gtid_mode": "OFF_PERMISSIVE"}}
		s.checkVariables(false)
		got := s.Err().Error()
		if !strings.Contains(got, c.want) || !strings.Contains(got, "gtid-mode") || strings.Contains(got, "set persist") {
			t.Errorf("with %s, got %q, want %q and the parameters instead of SQL", c.variable, got, c.want)
		}
	}
}
