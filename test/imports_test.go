package test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/sabot-stream/sabot"

// shared lists the packages that every package may import, except those below them: the root and
// the contracts it is built on.
var shared = []string{"", "event", "plan", "connector"}

// below lists the packages that the root imports.
var below = []string{"event", "plan", "connector", "internal/udf", "internal/row"}

// allowed lists, by package prefix, the packages of this module that a package may import besides
// the shared ones.
var allowed = map[string][]string{
	"":               {"event", "plan", "connector", "internal/row", "internal/udf"},
	"event":          {},
	"plan":           {"event"},
	"connector":      {},
	"internal/udf":   {"event", "plan"},
	"internal/row":   {"arrow/decimal", "arrow/uncleared"},
	"internal/clock": {},

	"internal/memlimit": {"internal/clock"},

	"internal/sharing": {},
	"internal/amount":  {},
	"internal/secret":  {},
	"internal/telemetry": {"checkpoint", "objstore", "objstore/fetch", "objstore/metered", "internal/clock",
		"internal/secret"},
	"objstore/metered":    {"objstore", "internal/clock"},
	"internal/freeport":   {},
	"internal/miniotest":  {"internal/freeport", "internal/testutil"},
	"internal/mototest":   {"internal/freeport", "internal/testutil"},
	"internal/cloudwatch": {},
	"arrow/batch":         {"arrow/rowkey", "arrow/uncleared", "internal/row"},
	"arrow/rowkey":        {"arrow/uncleared"},
	"arrow/decimal":       {},
	"arrow/typename":      {},
	"arrow/kernel":        {"arrow/batch", "arrow/decimal", "arrow/rowkey", "arrow/typename", "arrow/uncleared", "internal/row", "internal/syntax"},
	"objstore":            {},
	"objstore/mem":        {"objstore"},
	"objstore/file":       {"objstore", "internal/clock"},
	"objstore/fault":      {"objstore"},
	"objstore/s3":         {"objstore", "internal/clock"},
	"objstore/gcs":        {"objstore", "objstore/internal/gocloud", "internal/redirect"},
	"objstore/azure":      {"objstore", "objstore/internal/gocloud"},
	"objstore/internal":   {"objstore", "internal/clock"},
	"objstore/lease":      {"objstore", "internal/clock"},
	"objstore/diskcache":  {"internal/clock"},
	"objstore/fetch":      {"objstore", "objstore/diskcache", "internal/clock"},
	"objstore/storetest":  {"objstore"},
	"objstore/bucketurl":  {"objstore"},
	"checkpoint/pb":       {},
	"checkpoint":          {"checkpoint/pb", "objstore", "timers", "internal/clock"},
	"internal/coord":      {"checkpoint", "objstore", "internal/clock"}, // never internal/worker or objstate
	"objstate/segment":    {"arrow/uncleared"},
	"objstate":            {"objstate/segment", "timers", "objstore", "arrow"},
	"timers":              {},
	"exchange":            {"arrow", "timers"},
	"operators":           {"timers", "objstate", "arrow", "checkpoint/pb", "internal/udf", "internal/row", "internal/jsonl"},
	"operators/kindtest":  {"connectors/callback"},
	"internal/jsonl":      {"internal/syntax", "arrow/decimal"},
	"internal/syntax":     {},
	"formats":             {"arrow", "internal/jsonl", "internal/syntax"},
	"formats/registry":    {"formats/registry", "internal/redirect"},
	"formats/avro":        {"formats", "arrow", "internal/jsonl", "internal/syntax"},
	"formats/protobuf":    {"formats", "arrow", "internal/jsonl", "internal/syntax"},
	"internal/control/pb": {"checkpoint/pb"},
	"internal/control":    {"checkpoint/pb", "internal/control", "internal/coord", "internal/clock", "internal/secret"},
	"internal/status":     {"checkpoint", "internal/control/pb"},
	"internal/tracing":    {"checkpoint", "objstore/metered", "internal/redirect"},
	"internal/savepoint":  {"checkpoint", "objstore", "objstore/lease", "internal/control", "internal/clock"},
	"internal/bind":       {"operators", "arrow", "checkpoint/pb"},
	"connectors": {"formats", "objstore", "arrow", "internal/row", "internal/jsonl", "internal/syntax",
		"internal/clock", "internal/secret", "internal/sharing", "internal/redirect"},
	"connectors/file": {"connectors/file/column", "connectors/file/columnwriter", "formats", "objstore", "arrow", "internal/row", "internal/jsonl",
		"internal/syntax", "internal/clock"},
	"connectors/conntest":   {"internal/sharing", "internal/testutil"},
	"connectors/servertest": {"internal/freeport", "internal/testutil"},
	"internal/change":       {"checkpoint"},
	"internal/solo":         {},
	"internal/fleet":        {},
	"internal/cost":         {},
	"web": {"view", "checkpoint", "objstore", "objstore/lease", "internal/status", "internal/control/pb", "internal/jsonl",
		"internal/clock", "internal/secret"},
	"view": {"operators", "checkpoint", "objstate", "objstore", "objstore/fetch", "arrow", "internal/row", "internal/jsonl",
		"internal/clock"},
	"internal/pack": {"arrow", "checkpoint", "objstore"},
	"internal/lane": {"internal/syntax", "exchange", "operators", "timers", "checkpoint", "objstate", "objstore", "arrow",
		"internal/bind", "internal/clock", "internal/compaction", "internal/memlimit", "internal/pack", "internal/sharing"},
	"internal/worker": {"arrow/rowkey", "operators",
		"checkpoint", "exchange", "objstate", "objstore", "objstore/fetch", "internal/bind",
		"internal/clock", "internal/compaction", "internal/lane", "internal/memlimit", "internal/pack"},
	"internal/compaction": {"checkpoint", "objstate", "arrow"},
	"run":                 {"internal", "checkpoint", "objstore", "arrow", "web"},
	"internal/exprtext":   {"arrow/decimal"},
	"internal/sim":        {"checkpoint", "internal/coord", "objstore", "objstore/mem", "timers", "internal/clock"},
	"jobfile":             {"objstore", "objstore/bucketurl", "connectors", "formats", "internal/exprtext", "internal/row"},
	"cmd/internal/jobs":   {"examples", "jobfile", "run", "objstore", "objstore/azure", "objstore/gcs"},
	"cmd/worker":          {"cmd/internal/jobs", "run"},
	"cmd/coordinator":     {"cmd/internal/jobs", "run"},
	"cmd": {"arrow/decimal", "checkpoint", "objstore", "view", "web", "connectors/file", "connectors/nexmark", "internal/row", "internal/jsonl",
		"internal/amount", "internal/clock", "internal/control", "internal/savepoint", "internal/status", "internal/fleet", "internal/secret", "internal/cost",
		"bench/cluster", "bench/kafka", "bench/merges", "bench/micro", "bench/nexmark", "bench/state", "cmd/internal/jobs", "internal/redirect"},
	"sabottest":        {"run", "objstore", "operators", "internal/row"},
	"examples":         {"run", "lambda", "connectors", "examples/internal", "examples/nexmark/queries"},
	"lambda":           {"run", "internal/cloudwatch"},
	"localstack":       {"objstore/s3", "internal/freeport"},
	"lambda/bootstrap": {"run", "lambda", "jobfile"},
	"test":             {"test", "internal/testutil"},
	"test/captured":    {"connectors/postgres"},
	"test/clicks":      {"run", "connectors", "test/clicks"},

	"internal/oracle": {"internal/oracle"}, // nothing of the engine
	"test/oracle":     {"internal/oracle"},
	"test/deal":       {"internal/oracle"},

	"bench/buckets": {"objstore/bucketurl", "internal/clock"},
	"bench/process": {},
	"bench/state": {"run", "connectors/callback", "checkpoint", "objstore", "objstore/bucketurl", "objstore/metered",
		"bench/buckets", "bench/process", "internal/clock"},
	"bench/cluster": {"run", "connectors/datagen", "checkpoint", "objstore", "objstore/bucketurl", "objstore/metered",
		"bench/buckets", "internal/clock", "internal/control"},
	"bench/kafka": {"run", "connectors/kafka", "formats", "bench/micro"},
	"bench/nexmark": {"run", "connectors/file", "connectors/nexmark", "examples/nexmark/queries", "checkpoint", "objstore",
		"objstore/bucketurl", "objstore/metered", "bench/process", "internal/amount", "internal/bind", "internal/clock", "internal/oracle",
		"internal/memlimit"},
	"bench/flink": {"internal/amount", "bench/buckets", "bench/nexmark", "examples/nexmark/queries", "internal/oracle"},
	"bench/merges": {"checkpoint", "internal/coord", "internal/compaction", "objstate", "objstore", "objstore/mem",
		"arrow"},
	"bench/micro": {"run", "connectors/datagen", "internal/udf", "internal/solo", "operators", "timers", "objstate", "objstore", "objstore/fetch",
		"objstore/file", "objstore/mem", "arrow", "internal/clock"},
}

type goPackage struct {
	ImportPath string
	Doc        string
	Imports    []string
	GoFiles    []string
}

func packages(t *testing.T) []goPackage {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Doc,Imports,GoFiles", "./...")
	cmd.Dir = ".."
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []goPackage
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p goPackage
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

// rule returns the longest prefix of a package in allowed, and its entry.
func rule(pkg string) (string, []string) {
	for p := pkg; ; p = filepath.Dir(p) {
		if may, ok := allowed[p]; ok && (p != "" || pkg == "") {
			return p, may
		}
		if p == "." || p == "" || !strings.Contains(p, "/") {
			return "", nil
		}
	}
}

// Dependencies point in one direction.
func TestImportGraph(t *testing.T) {
	for _, p := range packages(t) {
		pkg := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		name, may := rule(pkg)
		for _, imp := range p.Imports {
			ours, ok := strings.CutPrefix(imp, module)
			ours = strings.TrimPrefix(ours, "/")
			if !ok || slices.Contains(shared, ours) && !slices.Contains(below, name) {
				continue
			}
			// An entry "objstore" allows the interface, and its drivers only for packages that open
			// buckets. Others must list a driver by its full name.
			permitted := slices.ContainsFunc(may, func(m string) bool {
				return ours == m || strings.HasPrefix(ours, m+"/")
			})
			if strings.HasPrefix(ours, "objstore/") && !openers[name] && !slices.Contains(may, ours) {
				permitted = false
			}
			if !permitted {
				t.Errorf("%s imports %s, which is not among %v", orRoot(pkg), orRoot(ours), may)
			}
		}
	}
}

// openers lists the packages that may import any driver of objstore.
var openers = map[string]bool{"objstore/bucketurl": true, "connectors": true, "connectors/file": true, "run": true,
	"cmd": true, "sabottest": true}

func orRoot(pkg string) string {
	if pkg == "" {
		return "the root"
	}
	return pkg
}

// Only a few packages may import each of the large libraries.
func TestHeavyImports(t *testing.T) {
	only := map[string][]string{
		"github.com/alecthomas/kong":             {"run", "cmd/", "internal/amount"},
		"github.com/apache/arrow-go/v18/parquet": {"connectors/file", "internal/oracle", "test/", "examples/", "scripts/"},
		"github.com/klauspost/compress":          {"objstate/segment", "connectors/file", "checkpoint"},
		"google.golang.org/protobuf": {"formats/protobuf", "checkpoint", "internal/change", "internal/coord",
			"internal/compaction", "internal/worker", "internal/control", "internal/savepoint", "internal/sim",
			"cmd/sabot", "connectors/kinesis"},
		"github.com/jackc/pgx":          {"connectors/postgres", "connectors/servertest"},
		"github.com/aws/aws-sdk-go-v2":  {"connectors/kinesis"},
		"github.com/aws/aws-lambda-go":  {"lambda"},
		"github.com/google/flatbuffers": {"objstate/segment", "connectors/file"},
		"github.com/valyala/fastjson":   {"arrow/kernel"},
		"github.com/minio/minio-go":     {"objstore/s3", "internal/miniotest"},
		"gocloud.dev":                   {"objstore/gcs", "objstore/azure", "objstore/internal/gocloud"},
		"cloud.google.com":              {"objstore/gcs"},
		"google.golang.org/api":         {"objstore/gcs"},
		"golang.org/x/oauth2":           {"objstore/gcs"},
		"github.com/Azure":              {"objstore/azure"},
		"google.golang.org/grpc":        {"internal/control"},
		"github.com/prometheus":         {"internal/telemetry"},
		"github.com/twmb/franz-go":      {"connectors/kafka", "bench/kafka", "examples/live", "examples/orders"},
		"github.com/jedib0t/go-pretty":  {"run", "cmd/", "examples/", "connectors/stdout"},
	}
	for _, p := range packages(t) {
		pkg := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		for _, imp := range p.Imports {
			for heavy, where := range only {
				if strings.HasPrefix(imp, heavy) && !slices.ContainsFunc(where, func(w string) bool {
					return strings.HasPrefix(pkg, w)
				}) {
					t.Errorf("%s imports %s, which only %v may import", pkg, imp, where)
				}
			}
		}
	}
}

// A job links the client libraries of Google Cloud and Azure, and the formats with schemas, only if its
// program imports them.
func TestHeavyPackagesAreOptIn(t *testing.T) {
	cmd := exec.Command("go", "list", "-deps", "./run", "./sabottest", "./connectors/...", "./examples/...")
	cmd.Dir = ".."
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for pkg := range strings.FieldsSeq(string(out)) {
		for _, heavy := range []string{"gocloud.dev", "cloud.google.com/go", "github.com/Azure/",
			module + "/objstore/gcs", module + "/objstore/azure", module + "/formats/avro", module + "/formats/protobuf"} {
			if strings.HasPrefix(pkg, heavy) {
				t.Errorf("every job links %s", pkg)
			}
		}
	}
}

// A job links the client of a database or a broker only if its program imports that connector.
func TestConnectorsAreOptIn(t *testing.T) {
	cmd := exec.Command("go", "list", "-deps", "./run", "./sabottest", "./examples/flights")
	cmd.Dir = ".."
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for pkg := range strings.FieldsSeq(string(out)) {
		for _, client := range []string{"github.com/jackc/", "github.com/aws/aws-sdk-go-v2", "github.com/twmb/"} {
			if strings.HasPrefix(pkg, client) {
				t.Errorf("every job links %s", pkg)
			}
		}
	}
}

func TestPackagesAreDocumented(t *testing.T) {
	for _, p := range packages(t) {
		if p.Doc == "" && len(p.GoFiles) > 0 && !strings.HasSuffix(p.ImportPath, "/pb") {
			t.Errorf("%s has no package comment", p.ImportPath)
		}
	}
}

// No file is longer than 800 lines.
func TestFilesAreShort(t *testing.T) {
	err := filepath.WalkDir("..", func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, ".pb.go") {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		n := 0
		for s := bufio.NewScanner(f); s.Scan(); n++ {
		}
		if n > 800 {
			t.Errorf("%s has %d lines, want at most 800", path, n)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
