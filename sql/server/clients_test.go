package server

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func runClient(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	return string(out)
}

// tool returns the path of a client: the value of a variable, or else the file that make has
// installed.
func tool(t *testing.T, variable, installed, target string) string {
	t.Helper()
	path := os.Getenv(variable)
	if path == "" {
		path = "../../.tools/" + installed
	}
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run make %s, or set %s", err, target, variable)
	}
	return path
}

func TestPsql(t *testing.T) {
	tier.Integration(t)
	args := []string{"-XAt", "postgres://ann@" + start(t, shop, Options{}) + "/shop"}
	for command := range strings.SplitSeq(`\d,\d users,\d totals,\dt,\dm,\dn,\l,\di,\dm+,\d+ totals`, ",") {
		args = append(args, "-c", command)
	}
	want := `public|totals|materialized view|ann
public|users|table|ann
id|integer||not null|
name|text||not null|'x'
score|numeric(10,2)|||
tags|text[]|||
n|bigint|||
public|users|table|ann
public|totals|materialized view|ann
public|ann
shop|ann|UTF8|C|C||libc|
public|users_pkey|index|ann|users
public|totals|materialized view|ann|permanent||82 bytes|
n|bigint||||plain|||
`
	if diff := cmp.Diff(want, runClient(t, "psql", args...)); diff != "" {
		t.Error(diff)
	}
}

func TestPsycopg(t *testing.T) {
	tier.Full(t)
	runClient(t, tool(t, "SABOT_PSYCOPG", "psycopg/bin/python", "psycopg"), "testdata/client.py",
		"postgres://ann@"+start(t, shop, Options{})+"/shop")
}

func TestJDBC(t *testing.T) {
	tier.Full(t)
	runClient(t, "java", "-ea", "-cp", tool(t, "SABOT_JDBC", "postgresql.jar", "jdbc"), "testdata/Client.java",
		"jdbc:postgresql://"+start(t, shop, Options{})+"/shop?user=ann")
}
