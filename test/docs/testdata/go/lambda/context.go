package lambda

import "github.com/sabot-stream/sabot"

// docs/operate/lambda.md: lambda.Main

var flights func(struct{}) *sabot.Job
