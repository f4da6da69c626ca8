package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/tools/txtar"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	jobrun "github.com/sabot-stream/sabot/run"
)

// TestRemedies provokes messages and follows their advice. testdata/remedies/README.md describes the cases.
func TestRemedies(t *testing.T) {
	var postgres servertest.SharedPostgres
	defer postgres.Stop()
	var mysql mysqltest.Shared
	defer mysql.Stop()
	files, _ := filepath.Glob("testdata/remedies/*.txt") // the pattern is valid
	if len(files) == 0 {
		t.Fatal("there are no cases")
	}
	for _, file := range files {
		archive, err := txtar.ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		topic := strings.TrimSuffix(filepath.Base(file), ".txt")
		for _, c := range archive.Files {
			for _, steps := range branches(withMacros(string(c.Data), string(archive.Comment))) {
				t.Run(topic+"/"+c.Name, func(t *testing.T) {
					if strings.HasPrefix(topic, "slow") {
						tier.Full(t)
					}
					newRemedy(t, strings.Join(steps, "\n"), &postgres, &mysql).perform(steps)
				})
			}
		}
	}
}

// withMacros joins the continued lines of a case, and expands the definitions "@NAME TEXT". A definition
// may use earlier ones.
func withMacros(text, definitions string) string {
	join := strings.NewReplacer("\n\t", " ").Replace
	text = join(text)
	for _, m := range slices.Backward(regexp.MustCompile(`(?m)^(@\w+) (.*)`).FindAllStringSubmatch(join(definitions), -1)) {
		text = regexp.MustCompile(m[1]+`\b`).ReplaceAllLiteralString(text, m[2])
	}
	return text
}

// branches returns the steps of each way through a case.
func branches(text string) (all [][]string) {
	common, choices, _ := strings.Cut(text, "\neither\n")
	for choice := range strings.SplitSeq(choices, "\nor\n") {
		steps := strings.Split(common+"\n"+choice, "\n")
		all = append(all, slices.DeleteFunc(steps, func(s string) bool { return s == "" || s[0] == '#' }))
	}
	return all
}

// remedy is the state of a case.
type remedy struct {
	project
	mysql   *mysqltest.Session
	kafka   *kgo.Client
	message string // the output of the last command
	stop    func() // ends the job that runs in the background
	join    func() // waits until that job ends by itself
}

// newRemedy sets up the systems whose variables the steps name.
func newRemedy(t *testing.T, steps string, postgres *servertest.SharedPostgres, mysql *mysqltest.Shared) *remedy {
	var server *servertest.Postgres
	if strings.Contains(steps, "${PG}") {
		server = postgres.Get(t)
	}
	var session *mysqltest.Session
	if strings.Contains(steps, "${MYSQL}") {
		session = mysql.Get(t).Database(t)
		t.Setenv("MYSQL", session.URL)
	}
	r := &remedy{project: newProject(t, server), mysql: session, stop: func() {}}
	t.Cleanup(func() { r.stop() })
	if strings.Contains(steps, "${KAFKA}") {
		r.startKafka()
	}
	if strings.Contains(steps, "${HOOK}") {
		r.startHook()
	}
	return r
}

// startKafka starts a broker with the topics "in", which has two partitions, and "out".
func (r *remedy) startKafka() {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"), kfake.SeedTopics(1, "out"))
	r.must(err)
	r.Cleanup(broker.Close)
	r.Setenv("KAFKA", broker.ListenAddrs()[0])
	r.kafka, err = kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	r.must(err)
	r.Cleanup(r.kafka.Close)
}

// startHook starts a receiver that stores each body in the folder "hook". It rejects arrays at the path /objects.
func (r *remedy) startHook() {
	r.must(os.Mkdir("hook", 0o755))
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, err := io.ReadAll(req.Body)
		if err != nil || (req.URL.Path == "/objects" && strings.HasPrefix(string(body), "[")) {
			http.Error(w, "expected an object", http.StatusBadRequest)
		} else if err := os.WriteFile(fmt.Sprintf("hook/%d.json", requests.Add(1)), body, 0o600); err != nil {
			r.Error(err)
		}
	}))
	r.Cleanup(server.Close)
	r.Setenv("HOOK", server.URL)
}

func (r *remedy) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *remedy) perform(steps []string) {
	for _, step := range steps {
		r.Log(step)
		verb, text, _ := strings.Cut(step, " ")
		if !r.arrange(verb, text) && !r.command(verb, text) && !r.followAdvice(verb, text) && !r.check(verb, text) {
			r.Fatalf("there is no step %q", verb)
		}
	}
	last, _, _ := strings.Cut(steps[len(steps)-1], " ")
	if !slices.Contains([]string{"want", "want-pg", "shows"}, last) {
		r.Fatal("the case must end with a check of the result")
	}
}

// arrange performs a step that changes files or other systems. Like the other kinds of steps, it reports
// whether it knows the verb.
func (r *remedy) arrange(verb, text string) bool {
	first, rest, _ := strings.Cut(text, " ")
	switch verb {
	case "job":
		r.script(text)
	case "edit":
		old, replacement, _ := strings.Cut(text, " =>")
		r.edit(old, strings.TrimPrefix(replacement, " "))
	case "put":
		nextWeek := time.Now().AddDate(0, 0, 7).UTC().Format(time.RFC3339)
		r.put(first, strings.NewReplacer(`\n`, "\n", "${NEXT_WEEK}", nextWeek).Replace(rest)+"\n")
	case "repeat":
		var count int
		_, err := fmt.Sscan(first, &count)
		r.must(err)
		name, line, _ := strings.Cut(rest, " ")
		before, _ := os.ReadFile(name) // it may be new
		r.put(name, string(before)+strings.Repeat(line+"\n", count))
	case "copies":
		var count int
		_, err := fmt.Sscan(first, &count)
		r.must(err)
		text, err := os.ReadFile(rest)
		r.must(err)
		for i := range count {
			r.put(fmt.Sprintf("%s/%d-%s", filepath.Dir(rest), i, filepath.Base(rest)), string(text))
		}
	case "rm":
		names, _ := filepath.Glob(text)
		if len(names) == 0 {
			r.Fatal("there is no such file")
		}
		for _, name := range names {
			r.must(os.RemoveAll(name))
		}
	case "mv":
		r.must(os.Rename(first, rest))
	case "cp":
		r.must(os.CopyFS(rest, os.DirFS(first)))
	case "env":
		r.Setenv(first, os.ExpandEnv(rest))
	case "pg":
		r.execInPostgres(text)
	case "mysql":
		r.mysql.Exec(strings.Split(text, "; ")...)
	case "produce":
		key, value, _ := strings.Cut(rest, " ")
		record := &kgo.Record{Topic: first, Key: []byte(key), Value: []byte(value)}
		r.must(r.kafka.ProduceSync(r.Context(), record).FirstErr())
	default:
		return false
	}
	return true
}

func (r *remedy) edit(old, replacement string) {
	script, err := os.ReadFile("j.sql")
	r.must(err)
	if !strings.Contains(string(script), old) {
		r.Fatalf("the job lacks %q:\n%s", old, script)
	}
	r.script(strings.Replace(string(script), old, replacement, 1))
}

const untilIdle = "run j.sql --until-idle "

// command performs a step that runs the program.
func (r *remedy) command(verb, text string) bool {
	switch verb {
	case "run":
		r.call(true, strings.Fields(untilIdle+text)...)
	case "refused":
		r.call(false, strings.Fields(untilIdle+text)...)
	case "sabot":
		r.call(true, strings.Fields(text)...)
	case "fails":
		r.call(false, strings.Fields(text)...)
	case "go":
		r.runGoJob(true, text)
	case "go-refused":
		r.runGoJob(false, text)
	case "sql":
		r.call(true, "sql", "-c", text)
	case "wrong":
		r.call(false, "sql", "-c", text)
	case "start":
		ctx, cancel := context.WithCancel(context.Background())
		var out strings.Builder
		var ended atomic.Bool
		go func() {
			defer ended.Store(true)
			run(ctx, strings.Fields("run j.sql "+text), &out, &out)
		}()
		r.join = func() {
			tier.Wait(r, "the job to end", ended.Load)
			cancel()
			r.stop, r.message = func() {}, out.String()
		}
		r.stop = func() {
			cancel()
			r.join()
		}
	case "stop":
		r.stop()
	case "ends":
		r.join()
	case "await":
		line, phrase, _ := strings.Cut(text, " => ")
		tier.Wait(r, phrase, func() bool {
			r.message, _ = callProgram(r.T, line)
			return r.has(phrase)
		}, func() string { return r.message })
	default:
		return false
	}
	return true
}

func (r *remedy) call(succeeds bool, args ...string) {
	var out strings.Builder
	code := run(r.Context(), args, &out, &out)
	r.message = out.String()
	if (code == 0) != succeeds {
		r.Fatalf("exit %d:\n%s", code, r.message)
	}
}

// runGoJob runs the Go program that j.yaml stands for, to provoke a message that SQL cannot cause.
func (r *remedy) runGoJob(succeeds bool, flags string) {
	text, err := os.ReadFile("j.yaml")
	r.must(err)
	build := func(struct{}) *sabot.Job { return yamljob.Parse("j.yaml", text, nil, all.Connectors()...) }
	var out strings.Builder
	code := jobrun.Command(r.Context(), strings.Fields("j "+flags), &out, &out, build)
	r.message = out.String()
	if (code == 0) != succeeds {
		r.Fatalf("exit %d:\n%s", code, r.message)
	}
}

// printedSQL matches the statements that a message sets apart.
const printedSQL = `(?s)un this SQL[^\n]*\n\n(.*?;)\n(?:\n|$)`

// followAdvice performs a step whose text must come from the last message.
func (r *remedy) followAdvice(verb, text string) bool {
	switch verb {
	case "follow":
		advice, more, _ := strings.Cut(text, " + ")
		r.check("says", advice)
		line, isCommand := strings.CutPrefix(advice, "sabot ")
		if !isCommand {
			line = untilIdle + advice
		}
		r.call(true, strings.Fields(line+" "+more)...)
	case "set":
		r.check("says", text)
		r.edit("/**/", ", "+text+"/**/")
	case "write":
		old, advice, _ := strings.Cut(text, " => ")
		r.check("says", advice)
		r.edit(old, advice)
	case "follow-pg":
		for statement := range strings.SplitSeq(r.match(cmp.Or(text, printedSQL)), ";\n") {
			r.execInPostgres(statement)
		}
	case "follow-mysql":
		r.mysql.Exec(strings.Split(r.match(cmp.Or(text, printedSQL)), ";\n")...)
	default:
		return false
	}
	return true
}

// match returns the first group of a pattern in the last message.
func (r *remedy) match(pattern string) string {
	m := regexp.MustCompile(pattern).FindStringSubmatch(r.message)
	if m == nil {
		r.Fatalf("the message does not match %s:\n%s", pattern, r.message)
	}
	return m[1]
}

func (r *remedy) has(phrase string) bool {
	return strings.Contains(strings.Join(strings.Fields(r.message), " "), phrase)
}

// check performs a step that tests the last message or the rows.
func (r *remedy) check(verb, text string) bool {
	query, want, _ := strings.Cut(text, " => ")
	var got []string
	switch verb {
	case "says", "shows":
		if !r.has(text) {
			r.Fatalf("the message lacks %q:\n%s", text, r.message)
		}
		return true
	case "lacks":
		if r.has(text) {
			r.Fatalf("the message still has %q:\n%s", text, r.message)
		}
		return true
	case "want":
		var out, errs strings.Builder
		if code := run(r.Context(), []string{"sql", "--csv", "-c", query}, &out, &errs); code != 0 {
			r.Fatalf("exit %d: %s", code, &errs)
		}
		got = strings.Split(strings.TrimSpace(out.String()), "\n")[1:]
	case "want-pg":
		got = r.db.Rows(query)
	default:
		return false
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		r.Fatalf("got the rows %q after this message:\n%s", got, r.message)
	}
	return true
}

// execInPostgres runs a statement. The server refuses to drop a slot until it has noticed the end of the last run.
func (r *remedy) execInPostgres(statement string) {
	if strings.Contains(statement, "pg_drop_replication_slot") {
		r.awaitIdleSlots()
	}
	r.db.Exec(statement)
}
