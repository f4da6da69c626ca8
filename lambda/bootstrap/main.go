// Command bootstrap runs a job file on AWS Lambda. SABOT_JOB_FILE is a path in the deployment zip,
// or an object URL. Outside Lambda, it runs the job from the command line.
package main

import (
	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	_ "github.com/sabot-stream/sabot/internal/base/nosubstrait" // for a fast start
	_ "github.com/sabot-stream/sabot/internal/base/startheap"   // for a fast start
	"github.com/sabot-stream/sabot/lambda"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/run/tracing"
	"github.com/sabot-stream/sabot/sqljob"
)

type params struct {
	JobFile string            `help:"Job file to run: a path or the URL of an object." required:"" placeholder:"FILE"`
	Param   map[string]string `help:"Parameters of the job file." placeholder:"NAME=VALUE;..."`
}

func job(p params) *sabot.Job { return sqljob.Load(p.JobFile, p.Param, nil, all.Connectors()...) }

func main() {
	lambda.Main(job, run.About[params]("Runs a job file."), run.Tracing[params](tracing.New),
		run.Reconnect[params](all.Reconnectors()...))
}
