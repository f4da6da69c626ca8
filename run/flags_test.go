package run

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/internal/testutil/golden"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

type noParams struct {
	Limit int `help:"Most widgets." default:"7"`
}

type widget struct{ Name string }

// tiny is a job with an empty source: it ends at once.
func tiny(noParams) *sabot.Job {
	in := channel.New[widget]()
	in.Close()
	job := sabot.NewJob("tiny")
	job.Source("in", in).Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []widget) error {
		return nil
	}))
	return job
}

// call runs the job's command line in an empty working directory.
func call(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	t.Chdir(t.TempDir())
	var out, errs bytes.Buffer
	code = Command(t.Context(), append([]string{"tiny"}, args...), &out, &errs, tiny, About[noParams]("Does little."))
	return out.String(), errs.String(), code
}

func TestHelp(t *testing.T) {
	wd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, args := range [][]string{{"--help"}, {"coordinator", "--help"}, {"worker", "--help"}, {"plan", "--help"}} {
		out, errs, code := call(t, args...)
		if code != 0 || errs != "" {
			t.Errorf("%v: exit %d, %s", args, code, errs)
		}
		all.WriteString("$ tiny " + strings.Join(args, " ") + "\n" + out + "\n")
	}
	golden.Check(t, filepath.Join(wd, "testdata", "help.golden"), all.String())
}

func TestWrongFlags(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--unknown"}, "unknown flag --unknown"},
		{[]string{"extra"}, "unexpected argument extra"},
		{[]string{"--checkpoint", "soon"}, "--checkpoint"},
		{[]string{"--partitions=-1"}, "--partitions -1: it must be 1 to 65536"},
		{[]string{"--partitions", "65537"}, "it must be 1 to 65536"},
		{[]string{"--rate=-1"}, "--rate: \"-1\" is not a whole number"},
		{[]string{"--lanes", "257"}, "--lanes is at most 256"},
		{[]string{"--checkpoint=-1s"}, "cannot be negative"}, {[]string{"--lease=-1s"}, "cannot be negative"},
		{[]string{"--cache-size", "much"}, `"much" is not a valid size`},
		{[]string{"--memory", "512"}, "add a unit, as in 512MiB"},
		{[]string{"--cache-size=-5"}, `"-5" is not a valid size`},
		{[]string{"--on-bad-record", "ignore"}, "--on-bad-record"}, {[]string{"--log-level", "loud"}, "--log-level"},
		{[]string{"--bucket", "ftp://x"}, "not ftp"},
		{[]string{"--config", "missing.yaml"}, "missing.yaml"},
		{[]string{"coordinator", "--listen", "0.0.0.0:0"}, "listening on 0.0.0.0:0 without a token"},
	} {
		_, errs, code := call(t, c.args...)
		if code != exitUsage || !strings.Contains(errs, c.want) {
			t.Errorf("%v: exit %d, %q; want %d and %q", c.args, code, errs, exitUsage, c.want)
		}
	}
}

func TestRunToEndOfInput(t *testing.T) {
	out, errs, code := call(t)
	if code != 0 || errs != "" || !strings.Contains(out, `Job "tiny" ended. It read 0 rows of "in" (1 split)`) {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

func TestMessagesAsEvents(t *testing.T) {
	for _, c := range []struct {
		flag string
		code int
		want string
	}{
		{"--lanes=1", exitDone, `"event":"result","job":"tiny","rows_read":0,"checkpoint":`},
		{"--lanes=1", exitDone, `.","event":"notice"}`},
		{"--retain=101", exitUsage, `it must be at most 100","event":"error","sqlstate":"55000"}`},
	} {
		out, errs, code := call(t, "--log-format", "json", c.flag)
		if code != c.code || out != "" || !strings.Contains(errs, c.want) {
			t.Errorf("%s: exit %d, want %d and %s\n%s%s", c.flag, code, c.code, c.want, out, errs)
		}
	}
}

// A flag overrides the environment, which overrides the configuration file.
func TestFlagPrecedence(t *testing.T) {
	t.Setenv("SABOT_RATE", "")
	config := filepath.Join(t.TempDir(), "conf.yaml")
	if err := os.WriteFile(config, []byte("rate: -3\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Unsetenv("SABOT_RATE"); err != nil {
		t.Fatal(err)
	}
	if _, errs, code := call(t, "--config", config); code != exitUsage || !strings.Contains(errs, "--rate") {
		t.Errorf("the rate of the file is ignored: exit %d, %s", code, errs)
	}
	t.Setenv("SABOT_RATE", "5")
	if _, errs, code := call(t, "--config", config); code != 0 {
		t.Errorf("the environment does not override the file: exit %d, %s", code, errs)
	}
	if _, _, code := call(t, "--config", config, "--rate=-1"); code != exitUsage {
		t.Errorf("the flag does not override the environment: exit %d", code)
	}
}

// An unknown entry of the configuration file is an error, like an unknown flag.
func TestUnknownConfigEntries(t *testing.T) {
	for text, says := range map[string][]string{
		"checkpoimt: 5s\n": {":1: unknown flag checkpoimt", `did you mean "checkpoint"?`},
		"rate: 5\n\nlog_level: info\nnonsense: 1\n": {":3: unknown flag log_level", `did you mean "log-level"?`,
			":4: unknown flag nonsense"},
		"log: {levle: info}\n": {":1: unknown flag log-levle", `did you mean "log-level"?`},
		"worker: {naem: w}\n":  {":1: unknown flag worker-naem", `did you mean "worker-name"?`},
		"- rate\n":             {"conf.yaml"},
		"":                     nil,
		"limit: 3\nlog: {level: info}\nworker: {name: w}\ncoordinator-listen: 127.0.0.1:0\n": nil,
	} {
		config := filepath.Join(t.TempDir(), "conf.yaml")
		if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		_, errs, code := call(t, "--config", config)
		if want := min(len(says), 1) * exitUsage; code != want {
			t.Errorf("%q: exit %d, want %d\n%s", text, code, want, errs)
		}
		for _, s := range says {
			if !strings.Contains(errs, s) {
				t.Errorf("%q: the error lacks %q:\n%s", text, s, errs)
			}
		}
	}
}

func TestLogs(t *testing.T) {
	for format, want := range map[string]string{"text": "level=WARN msg=hello key=1",
		"json": `"level":"WARN","msg":"hello","key":1`} {
		var b bytes.Buffer
		l := logger(&b, slog.LevelWarn, format)
		l.Info("not this")
		l.Warn("hello", "key", 1)
		if !strings.Contains(b.String(), want) || strings.Contains(b.String(), "not this") {
			t.Errorf("%s: %q, want %q", format, b.String(), want)
		}
	}
}

func TestDefaults(t *testing.T) {
	var o Options
	if err := o.defaults(); err != nil || o.Bucket != ".sabot" || o.Lease != 5*time.Second || o.Lanes < 1 {
		t.Errorf("%+v, %v", o, err)
	}
}
