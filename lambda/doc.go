// Package lambda runs a job as an AWS Lambda function. A program that calls lambda.Main instead of
// run.Main is both: a function on AWS Lambda, and everywhere else the same command line as before.
//
//	func main() { lambda.Main(flights) }
//
// Each invocation calls run.Invoke, which continues the job from its last checkpoint, reads the input
// that there is, takes a last checkpoint before the function's timeout, and returns a Reply. Results are
// those of a process that runs all day, however often Lambda kills, freezes or repeats an invocation.
//
// The job's parameters and the engine's flags are environment variables, as for every job: SABOT_BUCKET,
// SABOT_CHECKPOINT and so on.
//
// An event only wakes the function, because the checkpoint knows how far each source has been read. A job
// with an HTTP source (connectors/http) also reads the event itself: the messages of an SQS queue, an event
// of EventBridge, or notifications of S3. The invocation succeeds once they are committed.
//
// lambda/bootstrap is the function for job files, and lambda/package writes the zip file to deploy.
package lambda
