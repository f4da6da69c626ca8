package control

import "context"

// ConnectByName is Connect for a name that has the given IP addresses.
func ConnectByName(ctx context.Context, addr string, ips ...string) (*Conn, error) {
	lookUp := func(context.Context, string) ([]string, error) { return ips, nil }
	return connectToAny(ctx, resolve(ctx, []string{addr}, lookUp), Security{})
}
