package python

import (
	"context"
	"encoding/json"
)

// Modules returns a digest of each module that a handler or a body imports, directly or not, by the
// module's name. It omits the installed packages, except for the handler's own module.
//
//	{"id", "handler", "body"}  ->  {module: digest, ...}
func (p *Pool) Modules(ctx context.Context, handler Handler, body string) (digests map[string]string, err error) {
	const kind = "modules"
	request, err := json.Marshal(map[string]any{"id": kind, "handler": handler, "body": body})
	if err != nil {
		return nil, err
	}
	err = p.use(ctx, func(in *Interpreter) error {
		if err := in.Define(ctx, kind, func() any { return map[string]string{"id": kind, "kind": kind} }); err != nil {
			return err
		}
		response, err := in.Exchange(ctx, request, importTimeout)
		if err != nil {
			return err
		}
		return json.Unmarshal(response, &digests)
	})
	return digests, err
}
