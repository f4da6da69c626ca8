package terraform

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/programtest"
)

// optional lists the permissions that a job can run without. It then cannot warn about dangerous
// bucket settings, or clean up after a failed upload in parts.
var optional = []string{"s3:GetLifecycleConfiguration", "s3:GetBucketVersioning", "s3:AbortMultipartUpload"}

// ownID is replaced in the variables and the policy of each attempt by a name that no other uses.
const ownID = "own_id"

// trial runs a job under several policies.
type trial struct {
	t        *testing.T
	server   aws
	command  []string
	attempts map[string]attempt
}

type attempt struct {
	variables map[string]string
	works     bool // whether the policy is sufficient
}

// newTrial builds the program to run.
func newTrial(w workspace, folder string, args ...string) *trial {
	w.t.Helper()
	return &trial{w.t, w.aws, append([]string{programtest.Path(w.t, folder)}, args...), map[string]attempt{}}
}

// add adds a run with its own role, state and output.
func (tr *trial) add(name string, variables map[string]string, p policy, works bool) {
	tr.t.Helper()
	id := fmt.Sprintf("job-%d", len(tr.attempts))
	var renamed policy
	rename := strings.NewReplacer("/jobs/"+variables["SABOT_AS"]+"/", "/jobs/"+id+"/", ownID, id)
	tr.server.decode([]byte(rename.Replace(tr.server.encode(p))), &renamed)
	as := tr.server.role(id, renamed)
	own := maps.Clone(variables)
	own["SABOT_AS"] = id
	if output := own["SABOT_OUTPUT"]; output != "" {
		own["SABOT_OUTPUT"] = output + "/" + id
	}
	for k, v := range own {
		own[k] = strings.ReplaceAll(v, ownID, id)
		if strings.HasPrefix(v, "s3://") {
			own[k] += "?path_style=true&endpoint=" + tr.server.url
		}
	}
	own["AWS_REGION"] = region
	own["AWS_ACCESS_KEY_ID"], own["AWS_SECRET_ACCESS_KEY"], own["AWS_SESSION_TOKEN"] = as.AccessKeyID, as.Secret, as.Session
	tr.attempts[name] = attempt{own, works}
}

// addReduced adds a run without each action of the given statements.
func (tr *trial) addReduced(variables map[string]string, p policy, statements ...statement) {
	tr.t.Helper()
	for _, s := range statements {
		for _, action := range s.Action {
			works := slices.Contains(optional, action)
			tr.add("without "+action+" of "+s.Sid, variables, p.without(s.Sid, action), works)
		}
	}
}

// run makes all attempts. The server enforces policies from then on.
func (tr *trial) run() {
	tr.server.enforce()
	for _, name := range slices.Sorted(maps.Keys(tr.attempts)) {
		a := tr.attempts[name]
		tr.t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, err := a.run(t, tr.command)
			if err == nil && (a.works || strings.Contains(name, "Delete")) && a.variables["SABOT_OUTPUT"] != "" {
				out, err = a.run(t, append(slices.Clone(tr.command), "--fresh", "--yes")) // deletes the earlier output
			}
			switch {
			case strings.Contains(out, "request signature"):
				t.Fatal("this version of moto refuses valid signatures: make moto installs a better one")
			case a.works && err != nil:
				t.Errorf("the job lacks a right: %v\n%s", err, out)
			case !a.works && !errors.Is(err, errDenied):
				t.Errorf("the job does not need this right: %v\n%s", err, out)
			}
		})
	}
}

var errDenied = errors.New("a request was denied")

// run runs a command line until it ends or a request is denied, and returns its output.
func (a attempt) run(t *testing.T, command []string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	for k, v := range a.variables {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	cmd.Env = append(cmd.Env, "SABOT_CACHE_DIR="+t.TempDir())
	out := &output{stop: cancel}
	cmd.Stdout, cmd.Stderr = out, out
	err := cmd.Run()
	if out.denied() {
		err = errDenied
	}
	return out.text.String(), err
}

// output collects the output of a process and stops it when a request is denied. A job that cannot
// delete its garbage, or read a stream, would otherwise keep running.
type output struct {
	text bytes.Buffer
	stop func()
}

func (o *output) Write(p []byte) (int, error) {
	o.text.Write(p)
	if o.denied() {
		o.stop()
	}
	return len(p), nil
}

func (o *output) denied() bool { return denied(o.text.String()) }
