package terraform

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// process is a running program. The test fails if it logs a denied request.
type process struct {
	t       *testing.T
	cmd     *exec.Cmd
	logFile string
	exited  chan struct{}
}

func start(t *testing.T, env []string, program string, args ...string) *process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr = env, t.TempDir(), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Lambda's emulator has a child
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &process{t, cmd, log.Name(), make(chan struct{})}
	go func() {
		_ = cmd.Wait() // the log has the reason
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.stop()
		if t.Failed() || denied(p.log()) {
			t.Errorf("log of %q:\n%s", args, p.log())
		}
	})
	return p
}

func denied(log string) bool {
	return strings.Contains(log, "Access Denied") || strings.Contains(log, "StatusCode: 403")
}

func (p *process) stop() {
	select {
	case <-p.exited:
	default:
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGTERM) // fails if it has just exited
		<-p.exited
	}
}

func (p *process) log() string {
	text, err := os.ReadFile(p.logFile)
	if err != nil {
		p.t.Fatal(err)
	}
	return string(text)
}

// wait is tier.Wait, but fails as soon as the process exits.
func (p *process) wait(description string, done func() bool) {
	p.t.Helper()
	tier.Wait(p.t, description, func() bool {
		select {
		case <-p.exited:
			p.t.Fatalf("%q exited while the test waited for %s", p.cmd.Args, description)
		default:
		}
		return done()
	})
}

// metrics returns the last value of each CloudWatch metric that the process has reported for a job.
func (p *process) metrics(job string) map[string]float64 {
	last := map[string]float64{}
	for line := range strings.Lines(p.log()) {
		var fields map[string]any
		if json.Unmarshal([]byte(line), &fields) != nil || fields["_aws"] == nil || fields["Job"] != job {
			continue
		}
		for name, value := range fields {
			if number, ok := value.(float64); ok {
				last[name] = number
			}
		}
	}
	return last
}

// function is a deployed function that runs under AWS's emulator.
type function struct {
	*process
	name    string
	runtime aws
	role    credentials
	tmp     string // stands for /tmp
}

// startFunction reads a function's configuration from AWS, and starts program with it.
func (m aws) startFunction(name, program string) function {
	m.t.Helper()
	var config struct {
		Role                string
		Timeout, MemorySize int
		Environment         struct{ Variables map[string]string }
	}
	m.rest("lambda", "/2015-03-31/functions/"+name+"/configuration", &config)
	role, addr := m.assume(config.Role), freeport.Must(m.t)
	tmp := m.t.TempDir()
	env := append(role.env(m), "AWS_REGION="+region, "AWS_LAMBDA_FUNCTION_NAME="+name,
		fmt.Sprint("AWS_LAMBDA_FUNCTION_TIMEOUT=", config.Timeout),
		fmt.Sprint("AWS_LAMBDA_FUNCTION_MEMORY_SIZE=", config.MemorySize))
	for name, value := range config.Environment.Variables {
		env = append(env, name+"="+strings.ReplaceAll(value, "/tmp", tmp))
	}
	emulator := tier.Find("SABOT_RIE", "aws-lambda-rie")
	if emulator == "" {
		m.t.Fatal("run make rie, or set SABOT_RIE")
	}
	p := start(m.t, env, emulator,
		"--runtime-interface-emulator-address", addr, "--runtime-api-address", freeport.Must(m.t), program)
	p.wait("the emulator", func() bool {
		c, err := net.Dial("tcp", addr)
		return err == nil && c.Close() == nil
	})
	return function{p, name, aws{m.t, "http://" + addr}, role, tmp}
}

// invoke sends an event, and checks that the job has then caught up after the given number of rows.
func (f function) invoke(event string, rows int) {
	f.t.Helper()
	var reply struct {
		Why  string
		Rows int
	}
	body := f.runtime.send("POST", "/2015-03-31/functions/function/invocations", event, nil)
	if err := json.Unmarshal(body, &reply); err != nil || reply.Why != "idle" || reply.Rows != rows {
		f.t.Fatalf("the function replied %s, want idle after %d rows", body, rows)
	}
}

// deliver invokes the function with the messages in the queue of its event source mapping.
func (f function) deliver(m aws, messages, rows int) {
	f.t.Helper()
	var list struct {
		EventSourceMappings []struct{ EventSourceArn string }
	}
	m.rest("lambda", "/2015-03-31/event-source-mappings?FunctionName="+f.name, &list)
	if len(list.EventSourceMappings) != 1 {
		f.t.Fatalf("the function's triggers are %v, want one", list)
	}
	queue := list.EventSourceMappings[0].EventSourceArn
	var received struct {
		Messages []struct{ MessageID, Body string }
	}
	m.rpc(f.role, "sqs", "AmazonSQS.ReceiveMessage", fields{
		"QueueUrl":            m.url + "/" + strings.Join(strings.Split(queue, ":")[4:], "/"),
		"MaxNumberOfMessages": 10,
	}, &received)
	if len(received.Messages) != messages {
		f.t.Fatalf("the queue has %v, want %d messages", received.Messages, messages)
	}
	var records []fields
	for _, r := range received.Messages {
		records = append(records,
			fields{"eventSource": "aws:sqs", "eventSourceARN": queue, "messageId": r.MessageID, "body": r.Body})
	}
	f.invoke(m.encode(fields{"Records": records}), rows)
}

// ecsAPI precedes an action in the header X-Amz-Target.
const ecsAPI = "AmazonEC2ContainerServiceV20141113."

// task is a running container of an ECS service.
type task struct {
	*process
	page        aws
	healthCheck []string
	source      aws    // port 8081
	tmp         string // stands for /tmp
}

// startTask reads a service's task definition from AWS, and starts program as ECS would. Tasks share
// this machine, so ports, the coordinators' DNS name and /tmp are mapped. The task listens at the
// first of the addresses, which are those of the coordinators or the SQL server, unless it is a worker.
func (m aws) startTask(cluster, service, program string, addrs ...string) task {
	m.t.Helper()
	var found struct {
		Services       []struct{ TaskDefinition string }
		TaskDefinition struct {
			TaskRoleArn, ExecutionRoleArn string
			ContainerDefinitions          []struct {
				Command              []string
				Environment, Secrets []struct{ Name, Value, ValueFrom string }
				HealthCheck          struct{ Command []string }
			}
		}
	}
	m.rpc(admin, "ecs", ecsAPI+"DescribeServices", fields{"cluster": cluster, "services": []string{service}}, &found)
	m.rpc(admin, "ecs", ecsAPI+"DescribeTaskDefinition",
		fields{"taskDefinition": found.Services[0].TaskDefinition}, &found)
	container, page := found.TaskDefinition.ContainerDefinitions[0], freeport.Must(m.t)
	source, tmp := freeport.Must(m.t), m.t.TempDir()
	local := strings.NewReplacer("0.0.0.0:7070", addrs[0], "0.0.0.0:8080", page, "/tmp", tmp,
		"0.0.0.0:8081", source, ":8081", strings.TrimPrefix(source, "127.0.0.1"),
		"coordinator."+cluster+".internal:7070", strings.Join(addrs, ","), "0.0.0.0:5432", addrs[0])
	env := m.assume(found.TaskDefinition.TaskRoleArn).env(m)
	// All tasks must have the same script, so it gets their folder and port through variables.
	env = append(env, "TASK_TMP="+tmp, "TASK_LISTEN="+local.Replace(":8081"))
	inScript := strings.NewReplacer("'/tmp", "'${TASK_TMP}", "':8081", "'${TASK_LISTEN}")
	for _, v := range container.Environment {
		v.Value = inScript.Replace(v.Value)
		env = append(env, v.Name+"="+local.Replace(v.Value))
	}
	for _, s := range container.Secrets {
		env = append(env, s.Name+"="+m.secret(m.assume(found.TaskDefinition.ExecutionRoleArn), s.ValueFrom))
	}
	for i, arg := range container.Command {
		container.Command[i] = local.Replace(arg)
	}
	p := start(m.t, env, program, container.Command...)
	return task{p, aws{m.t, "http://" + page}, container.HealthCheck.Command, aws{m.t, "http://" + source}, tmp}
}

// healthy runs the container's health check. In a container, the job's program is process 1.
func (k task) healthy() bool {
	if !slices.Equal(k.healthCheck[:2], []string{"CMD", "/proc/1/exe"}) {
		k.t.Fatalf("the image cannot run the health check %q", k.healthCheck)
	}
	cmd := exec.Command(k.cmd.Path, k.healthCheck[2:]...)
	cmd.Env = k.cmd.Env
	return cmd.Run() == nil
}
