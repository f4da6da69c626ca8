package terraform

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
)

// withFunctions returns a workspace in which invocations reach program. moto would need Docker for
// that. Each invocation is a cold start with the function's current settings and its enforced role.
func (w workspace) withFunctions(program string) workspace {
	return w.withPrograms(func(string) string { return program })
}

// withPrograms is like withFunctions for functions that run different programs.
func (w workspace) withPrograms(programOf func(function string) string) workspace {
	moto, err := url.Parse(w.aws.url)
	if err != nil {
		w.t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(moto))
	mux.HandleFunc("POST /2015-03-31/functions/{name}/invocations", func(to http.ResponseWriter, r *http.Request) {
		event, err := io.ReadAll(r.Body)
		if err != nil {
			return // The caller has gone.
		}
		name := r.PathValue("name")
		if arn := strings.Split(name, ":"); len(arn) > 6 {
			name = arn[6]
		}
		w.aws.enforce()
		f := w.aws.startFunction(name, programOf(name))
		defer f.stop()
		_, reply := f.runtime.try(credentials{}, "", "POST", "/2015-03-31/functions/function/invocations", string(event), nil)
		if bytes.Contains(reply, []byte(`"errorType"`)) { // The emulator omits this header.
			to.Header().Set("X-Amz-Function-Error", "Unhandled")
		}
		_, _ = to.Write(reply) // The caller reports a missing reply.
	})
	server := httptest.NewServer(mux)
	w.t.Cleanup(server.Close)
	w.env = append(slices.Clone(w.env), "AWS_ENDPOINT_URL_LAMBDA="+server.URL)
	return w
}
