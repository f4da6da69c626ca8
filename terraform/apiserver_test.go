package terraform

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// apiServer is a real Kubernetes control plane on loopback. It creates pods, but has no nodes.
type apiServer struct {
	t          *testing.T
	url, token string
	client     *http.Client
}

// startAPIServer starts a control plane, and writes the workspace's kubeconfig. The namespace default
// enforces the restricted Pod Security Standard.
func startAPIServer(w workspace) apiServer {
	t := w.t
	etcd, addr := "http://"+freeport.Must(t), freeport.Must(t)
	k := apiServer{t: t, url: "https://" + addr, token: rand.Text(), client: &http.Client{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	}}
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err == nil {
		err = os.Mkdir(filepath.Join(w.dir, ".kube"), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	key := w.write(".kube/key.pem",
		string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(private)})))
	config := w.write(".kube/config", fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: %q, insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
`, k.url, k.token))

	k.start("etcd", "--data-dir="+t.TempDir(), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls=http://"+freeport.Must(t))
	k.start("kube-apiserver", "--etcd-servers="+etcd, "--cert-dir="+t.TempDir(), "--watch-cache=false",
		"--bind-address=127.0.0.1", "--secure-port="+freeport.Port(addr),
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--authorization-mode=RBAC", "--token-auth-file="+w.write(".kube/tokens", k.token+",admin,1,system:masters"),
		"--service-account-issuer="+k.url, "--service-account-key-file="+key, "--service-account-signing-key-file="+key)
	k.await("/readyz", "ok")
	k.start("kube-controller-manager", "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0",
		"--service-account-private-key-file="+key, "--controllers=serviceaccount-token,deployment,replicaset")
	k.apply("/api/v1/namespaces/default",
		"{apiVersion: v1, kind: Namespace, metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}}}")
	return k
}

// start runs a component until the test ends.
func (k apiServer) start(name string, args ...string) {
	cmd := exec.CommandContext(k.t.Context(),
		filepath.Join(tier.Find("SABOT_KUBERNETES", "conda/kubernetes/bin"), name), args...)
	var log bytes.Buffer
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		k.t.Fatalf("%v: run make kubernetes, or set SABOT_KUBERNETES", err)
	}
	k.t.Cleanup(func() {
		_ = cmd.Wait() // the context has killed it
		if k.t.Failed() {
			k.t.Logf("the log of %s ends with:\n%s", name, log.Bytes()[max(0, log.Len()-1000):])
		}
	})
}

// request returns the status and body of a response, or 0 and the error.
func (k apiServer) request(method, path, body string) (int, string) {
	r, err := http.NewRequestWithContext(k.t.Context(), method, k.url+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set("Authorization", "Bearer "+k.token)
	r.Header.Set("Content-Type", "application/apply-patch+yaml")
	resp, err := k.client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

// await waits until a path exists and contains want, and returns its content.
func (k apiServer) await(path, want string) (body string) {
	k.t.Helper()
	tier.Wait(k.t, want+" in "+path, func() bool {
		var status int
		status, body = k.request(http.MethodGet, path, "")
		return status == http.StatusOK && strings.Contains(body, want)
	}, func() string { return body })
	return body
}

// get waits until a core resource in the namespace default has a field, and decodes the resource.
func (k apiServer) get(path, field string, into any) {
	k.t.Helper()
	if err := json.Unmarshal([]byte(k.await("/api/v1/namespaces/default/"+path, `"`+field+`"`)), into); err != nil {
		k.t.Fatal(err)
	}
}

// strictApply makes a server-side apply reject unknown and duplicate fields.
const strictApply = "?fieldManager=test&fieldValidation=Strict&force=true"

func (k apiServer) apply(path, manifest string) {
	k.t.Helper()
	if status, body := k.request(http.MethodPatch, path+strictApply, manifest); status/100 != 2 {
		k.t.Fatalf("apply %s: status %d: %s", path, status, body)
	}
}

// define installs a custom resource definition from the Go module of its operator.
func (k apiServer) define(group, plural, module, folder string) {
	k.t.Helper()
	cmd := exec.Command("go", "mod", "download", "-json", module)
	cmd.Dir = k.t.TempDir()
	out, err := cmd.Output()
	var downloaded struct{ Dir string }
	if err != nil || json.Unmarshal(out, &downloaded) != nil {
		k.t.Fatalf("download %s: %v\n%s", module, err, out)
	}
	text, err := os.ReadFile(filepath.Join(downloaded.Dir, folder, group+"_"+plural+".yaml"))
	if err != nil {
		k.t.Fatal(err)
	}
	k.apply("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"+plural+"."+group, string(text))
	k.await("/apis/"+group, group)
}
