package main

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/internal/cli/cost"
)

func TestCost(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		want []string
	}{
		{"--rate 1000 --on lambda", 0, []string{"lambda", "CloudWatch: alarms", "S3: requests for state"}},
		{"--rate 1000000", 0, []string{"Lambda: 14 tasks", "S3: requests of tasks"}},
		{"--rate 1000000 --max-workers 1", 0, []string{"too many for a function", "ecs", "Fargate Spot: 7 workers"}},
		{"--rate 1000 --on ecs --json", 0, []string{`"on":"ecs"`}},
		{"--rate 1 --notifications --public-ip --kms --secrets 5", 0, []string{"SQS", "IPv4", "KMS", "$2.80"}},
		{"--rate 1 --watch 0s", 1, []string{"must be positive"}},
		{"--rate=-1", 2, []string{"--rate: \"-1\" is not a number per second"}},
		{"--rate 1 --on mars", 2, []string{"lambda"}},
	} {
		var out bytes.Buffer
		if code := run(context.Background(), append([]string{"cost"}, strings.Fields(c.args)...), &out, &out); code != c.code {
			t.Errorf("sabot cost %s exited with %d, want %d:\n%s", c.args, code, c.code, out.String())
		}
		for _, want := range c.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("sabot cost %s does not print %q:\n%s", c.args, want, out.String())
			}
		}
	}
}

func TestCostDefaults(t *testing.T) {
	var c costCmd
	command.Parse(&c, []string{"--rate=0"}, t.Output(), t.Output())
	if c.job() != cost.Default() {
		t.Errorf("the flags default to %+v, want %+v", c.job(), cost.Default())
	}
}
