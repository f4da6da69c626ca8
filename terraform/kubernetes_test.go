package terraform

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestKubernetes shares one control plane between its phases, because it is slow to start.
func TestKubernetes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const (
		folder   = "examples/kubernetes"
		key      = "arn:aws:kms:" + region + ":123456789012:key/11111111-2222-3333-4444-555555555555"
		boundary = "arn:aws:iam::123456789012:policy/boundary"
	)
	w := newWorkspace(t)
	api, eks := startAPIServer(w), startEKS(&w)
	checkRenderedCharts(api)

	if err := os.CopyFS(filepath.Join(w.dir, "../deploy/helm/sabot"), os.DirFS("../deploy/helm/sabot")); err != nil {
		t.Fatal(err)
	}
	// Without nodes, pods never become ready.
	w.write("modules/kubernetes/nodes_override.tf", `resource "helm_release" "job" { wait = false }`)
	w.write(folder+"/copy.tf", read(t, "testdata/kubernetes/copy.tf"))
	w.write(folder+"/cities.tf", read(t, "testdata/kubernetes/cities.tf"))
	settings := w.settings("kubernetes", "kms_key="+key, "permissions_boundary="+boundary)
	all := w.deploy(folder, settings...)
	bucket := bucketOf(t, all)
	for address, want := range map[string]string{
		"module.flights.module.role.aws_iam_role.job":                           boundary,
		"module.flights.module.role.aws_iam_role_policy.job":                    key,
		"module.bucket.aws_s3_bucket_server_side_encryption_configuration.jobs": key,
	} {
		if !strings.Contains(fmt.Sprint(all[address]), want) {
			t.Errorf("%s lacks %s: %v", address, want, all[address])
		}
	}
	_, body := w.aws.try(eks.role("copy"), "s3", "DELETE", "/"+bucket+"/jobs/flights/CURRENT", "", nil)
	if !denied(string(body)) {
		t.Errorf("a job can delete another job's state: %s", body)
	}

	flights := &kubelet{apiServer: api, release: "flights", identity: eks.env,
		program: programtest.Path(t, "examples/flights")}
	leader, worker := flights.runJob()
	standby := flights.run("coordinator")
	w.aws.checkFlights(worker.process, bucket, w.aws.putFlights(bucket))
	standby.probe(standby.ReadinessProbe, http.StatusOK) // or helm --wait would never return
	leads := standby.ReadinessProbe
	leads.HTTPGet.Path = "/readyz"
	standby.probe(leads, http.StatusServiceUnavailable)
	leader.stop()
	standby.probe(leads, http.StatusOK)
	worker.probe(worker.LivenessProbe, http.StatusOK)

	python := &kubelet{apiServer: api, release: "cities", program: pythonImage(t), identity: eks.env}
	_, worker = python.runJob()
	w.aws.s3("PUT", bucket+"/orders/1.jsonl", misspelledOrder)
	w.aws.checkRows(worker.process, bucket, "corrected/", correctedOrder)

	jobFile := &kubelet{apiServer: api, release: "copy", identity: eks.env,
		program: programtest.Path(t, "cmd/sabot")}
	leader, worker = jobFile.runJob()
	w.aws.s3("PUT", bucket+"/events/1.jsonl", `{"n":1}`)
	w.aws.checkRows(worker.process, bucket, "copies/", `{"n":1,"label":"a;b"}`)

	secrets := serverSecrets(t)
	api.apply("/api/v1/namespaces/default/secrets/sql",
		w.aws.encode(fields{"apiVersion": "v1", "kind": "Secret", "metadata": fields{"name": "sql"},
			"stringData": secrets}))
	server := jobFile.run("sql")
	server.probe(server.ReadinessProbe, http.StatusOK)
	w.checkServer(sqlServer{server.process, server.addrs["postgres"], aws{t, "http://" + server.addrs["http"]}},
		bucket, secrets)
	w.aws.checkReadOnly(eks.role("copy-sql"), bucket)

	single := (&kubelet{apiServer: api, release: "single", identity: eks.env, program: jobFile.program}).run("job")
	single.probe(single.ReadinessProbe, http.StatusOK)
	url := "postgres://ann:sesame@" + single.addrs["postgres"] + "/single?sslmode=require"
	single.awaitAnswer(url, "create materialized view single.doubled as select 2 * sum as n from single.total", "CREATE")
	single.awaitAnswer(url, "table single.doubled", "2\n")

	// An upgrade must keep the token, or running workers could not reach the new coordinators.
	token := api.secret("copy-control-token", "token")
	w.apply(folder, append(settings, "-var", "note=new")...)
	api.await("/apis/apps/v1/namespaces/default/deployments/copy-worker", "note=new")
	if api.secret("copy-control-token", "token") != token || strings.Contains(string(w.state(folder)), token) {
		t.Error("the token has changed, or is in Terraform's state")
	}
	leader.probe(leader.ReadinessProbe, http.StatusOK)
	api.token = token
	if status, body := api.request("GET", "/api/v1/namespaces/default/secrets", ""); status != http.StatusForbidden {
		t.Errorf("listing secrets with the control token: status %d: %s", status, body)
	}
}

// runJob starts a coordinator and a worker. The coordinator must become ready without any input.
func (k *kubelet) runJob() (leader, worker runningPod) {
	leader = k.run("coordinator")
	leader.probe(leader.ReadinessProbe, http.StatusOK)
	k.route(k.release+"-coordinator", leader)
	return leader, k.run("worker")
}

// checkRenderedCharts validates the chart's golden files, which cover its optional resources.
func checkRenderedCharts(api apiServer) {
	for _, resource := range []string{"scaledobjects", "triggerauthentications"} {
		api.define("keda.sh", resource, "github.com/kedacore/keda/v2@v2.20.0", "config/crd/bases")
	}
	api.define("monitoring.coreos.com", "servicemonitors",
		"github.com/prometheus-operator/prometheus-operator@v0.85.0", "example/prometheus-operator-crd")
	header := regexp.MustCompile(`(?s)apiVersion: (\S+)\nkind: (\S+).*?\n  name: (\S+)`)
	plural := strings.NewReplacer("policys/", "policies/", "/apis/v1/", "/api/v1/")
	for _, name := range []string{"program", "jobfile", "sql", "container"} {
		for text := range strings.SplitSeq(read(api.t, "../deploy/helm/testdata/"+name+".golden.yaml"), "\n---\n") {
			m := header.FindStringSubmatch(text)
			path := plural.Replace(fmt.Sprintf("/apis/%s/namespaces/default/%ss/%s", m[1], strings.ToLower(m[2]), m[3])) +
				strictApply + "&dryRun=All"
			if status, body := api.request("PATCH", path, text); status != http.StatusCreated {
				api.t.Errorf("%s of %s: status %d: %s", m[2], name, status, body)
			}
			wrong := strings.Replace(text, "\nspec:\n", "\nspec:\n  misspelled: 1\n", 1)
			if status, _ := api.request("PATCH", path, wrong); wrong != text && status == http.StatusCreated {
				api.t.Errorf("the API server accepts an unknown field in a %s", m[2])
			}
		}
	}
}

// podIdentity emulates EKS Pod Identity, which moto lacks.
type podIdentity struct {
	w            *workspace
	associations sync.Map // fields, by namespace and service account
}

func startEKS(w *workspace) *podIdentity {
	p := &podIdentity{w: w}
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		id := filepath.Base(r.URL.Path)
		var created fields
		if r.Method == http.MethodPost && json.NewDecoder(r.Body).Decode(&created) == nil {
			id = fmt.Sprint(created["namespace"], ".", created["serviceAccount"])
			created["associationId"], created["clusterName"] = id, strings.Split(r.URL.Path, "/")[2]
			created["associationArn"] = "arn:aws:eks:" + region + ":123456789012:podidentityassociation/" + id
			p.associations.Store(id, created)
		}
		association, _ := p.associations.Load(id)
		fmt.Fprint(out, w.aws.encode(fields{"association": association}))
	}))
	w.t.Cleanup(server.Close)
	w.env = append(w.env, "AWS_ENDPOINT_URL_EKS="+server.URL)
	return p
}

func (p *podIdentity) role(account string) credentials {
	association, ok := p.associations.Load("default." + account)
	if !ok {
		p.w.t.Fatalf("the service account %s has no role", account)
	}
	return p.w.aws.assume(association.(fields)["roleArn"].(string))
}

// env starts a credentials agent, and returns the variables that EKS adds to an account's pods.
func (p *podIdentity) env(account string) []string {
	role := p.role(account)
	reply := p.w.aws.encode(fields{"AccessKeyId": role.AccessKeyID, "SecretAccessKey": role.Secret,
		"Token": role.Session, "Expiration": time.Now().Add(time.Hour).UTC()})
	agent := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == account {
			fmt.Fprint(out, reply)
		}
	}))
	p.w.t.Cleanup(agent.Close)
	return []string{
		"AWS_ENDPOINT_URL=" + p.w.aws.url,
		"AWS_REGION=" + region,
		"AWS_CONTAINER_CREDENTIALS_FULL_URI=" + agent.URL,
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + p.w.write("token-"+rand.Text(), account),
	}
}
