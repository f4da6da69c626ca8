package main

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
)

// fakeLeader is a coordinator whose stop has a given outcome.
type fakeLeader struct {
	controlpb.UnimplementedControlServer
	stop func(context.Context) error
}

func (fakeLeader) Status(context.Context, *controlpb.StatusRequest) (*controlpb.StatusReply, error) {
	return &controlpb.StatusReply{}, nil
}

func (fakeLeader) Rescale(context.Context, *controlpb.RescaleRequest) (*controlpb.RescaleReply, error) {
	return nil, status.Error(codes.Aborted, "being reassigned")
}

func (l fakeLeader) Stop(ctx context.Context, r *controlpb.StopRequest) (*controlpb.StopReply, error) {
	if !r.Wait {
		return &controlpb.StopReply{}, nil
	}
	return &controlpb.StopReply{Stopped: true}, l.stop(ctx)
}

func (l fakeLeader) listen(t *testing.T) string {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	controlpb.RegisterControlServer(server, l)
	go func() { _ = server.Serve(tcp) }()
	t.Cleanup(server.Stop)
	return tcp.Addr().String()
}

// The leader's response is final: the command neither tries the next address nor blames the network.
func TestCommandsReportTheLeadersResponse(t *testing.T) {
	succeed := func(context.Context) error { return nil }
	fail := func(context.Context) error { return status.Error(codes.Aborted, "it took too long") }
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	next := fakeLeader{stop: succeed}.listen(t)
	for _, c := range []struct {
		command    string
		stop       func(context.Context) error
		want, exit string
	}{
		{"stop", succeed, "The job has stopped", "[exit 0]"},
		{"stop", fail, "stop the job: it took too long", "[exit 1]"},
		{"stop --timeout 10ms", hang, "still stopping", "[exit 1]"},
		{"stop --timeout 0", hang, "The job is stopping", "[exit 0]"},
		{"rescale --partitions 4", nil, "being reassigned", "[exit 1]"},
	} {
		addrs := fakeLeader{stop: c.stop}.listen(t) + "," + next
		got := transcript(t, append(strings.Fields(c.command), "--coordinator", addrs)...)
		if !strings.Contains(got, c.want) || !strings.Contains(got, c.exit) || strings.Contains(got, "no coordinator") {
			t.Errorf("want %q and %s:\n%s", c.want, c.exit, got)
		}
	}
}
