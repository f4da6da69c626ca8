package terraform

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
)

// podSpec holds the fields of a pod that determine its process.
type podSpec struct {
	ServiceAccountName string
	Containers         [1]podContainer
	Volumes            []struct {
		Name      string
		ConfigMap *struct{ Name string }
		Secret    *struct{ SecretName string }
	}
}

type podContainer struct {
	Name string
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			SecretKeyRef     *struct{ Name, Key string }
			ResourceFieldRef *struct{ Resource string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                  []struct{ Name, MountPath string }
	Resources                     map[string]map[string]string
	LivenessProbe, ReadinessProbe podProbe
}

type podProbe struct{ HTTPGet struct{ Path, Port string } }

// kubelet runs the pods of a release as local processes. It changes nothing in their arguments and
// environment except mount paths, declared ports and the addresses of services.
type kubelet struct {
	apiServer
	release  string
	program  string                               // the image's entry point
	identity func(serviceAccount string) []string // the environment that EKS injects
	routes   []string                             // pairs of a service address and its local address
}

type runningPod struct {
	podContainer
	*process
	addrs map[string]string // by port name
}

// run starts a pod of a component, and waits for its liveness probe.
func (k *kubelet) run(component string) runningPod {
	var pods struct{ Items []struct{ Spec podSpec } }
	k.get("pods?labelSelector=app.kubernetes.io/instance="+k.release+",app.kubernetes.io/component="+component,
		"containers", &pods)
	spec := pods.Items[0].Spec
	p := runningPod{podContainer: spec.Containers[0], addrs: map[string]string{}}
	pairs := append(k.mount(spec), k.routes...)
	for _, port := range p.Ports {
		p.addrs[port.Name] = freeport.Must(k.t)
		pairs = append(pairs, fmt.Sprint("0.0.0.0:", port.ContainerPort), p.addrs[port.Name])
	}
	local := strings.NewReplacer(pairs...)
	for i, arg := range p.Args {
		p.Args[i] = local.Replace(arg)
	}
	env := k.identity(spec.ServiceAccountName)
	for _, variable := range k.environment(p.podContainer) {
		env = append(env, local.Replace(variable))
	}
	p.process = start(k.t, env, k.program, p.Args...)
	p.probe(p.LivenessProbe, http.StatusOK)
	return p
}

// mount creates a folder for each volume mount, and returns pairs of mount path and folder.
func (k *kubelet) mount(spec podSpec) (pairs []string) {
	dirs := map[string]string{}
	for _, v := range spec.Volumes {
		dirs[v.Name] = k.t.TempDir()
		config := struct{ Data map[string]string }{map[string]string{}}
		if v.Secret != nil {
			var secret struct{ Data map[string][]byte }
			k.get("secrets/"+v.Secret.SecretName, "data", &secret)
			for name, content := range secret.Data {
				config.Data[name] = string(content)
			}
		}
		if v.ConfigMap != nil {
			k.get("configmaps/"+v.ConfigMap.Name, "data", &config)
		}
		for name, text := range config.Data {
			if err := os.WriteFile(filepath.Join(dirs[v.Name], name), []byte(text), 0o444); err != nil {
				k.t.Fatal(err)
			}
		}
	}
	for _, m := range spec.Containers[0].VolumeMounts {
		pairs = append(pairs, "="+m.MountPath, "="+dirs[m.Name])
	}
	return pairs
}

// environment resolves a container's variables to NAME=VALUE.
func (k *kubelet) environment(c podContainer) (env []string) {
	for _, e := range c.Env {
		if ref := e.ValueFrom.SecretKeyRef; ref != nil {
			e.Value = k.secret(ref.Name, ref.Key)
		}
		if ref := e.ValueFrom.ResourceFieldRef; ref != nil {
			kind, name, _ := strings.Cut(ref.Resource, ".")
			n, err := humanize.ParseBytes(c.Resources[kind][name])
			if err != nil {
				k.t.Fatal(err)
			}
			e.Value = fmt.Sprint(n)
		}
		env = append(env, e.Name+"="+e.Value)
	}
	return env
}

func (k apiServer) secret(name, key string) string {
	var secret struct{ Data map[string][]byte }
	k.get("secrets/"+name, key, &secret)
	return string(secret.Data[key])
}

// route directs a service to a pod, for the pods that start later.
func (k *kubelet) route(name string, to runningPod) {
	var service struct {
		Spec struct {
			Ports []struct {
				Port       int
				TargetPort string
			}
		}
	}
	k.get("services/"+name, "ports", &service)
	for _, p := range service.Spec.Ports {
		k.routes = append(k.routes, fmt.Sprint(name, ":", p.Port), to.addrs[p.TargetPort])
	}
}

// probe waits until a probe returns a status.
func (p runningPod) probe(probe podProbe, want int) {
	p.t.Helper()
	p.wait(fmt.Sprintf("status %d from %s of the %s", want, probe.HTTPGet.Path, p.Name), func() bool {
		resp, err := http.Get("http://" + p.addrs[probe.HTTPGet.Port] + probe.HTTPGet.Path)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == want
	})
}
