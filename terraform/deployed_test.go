package terraform

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/oracle"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const flightsFile = "../testdata/flights.parquet"

func TestLambdaExample(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorkspace(t).withFunctions(programtest.Path(t, "examples/flights"))
	all := w.deploy("examples/lambda", w.settings("lambda")...)
	bucket := bucketOf(t, all)
	f := w.aws.startFunction("sabot-flights", programtest.Path(t, "examples/flights"))
	f.invoke("{}", 0)
	want := w.aws.putFlights(bucket)
	f.deliver(w.aws, 1, 150_000)
	w.aws.checkFlights(f.process, bucket, want)
	f.deliver(w.aws, 0, 150_000) // neither state nor output causes a notification
	checkAlarms(f.process, all, "flights")
}

func TestECSExample(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorkspace(t)
	all := w.deploy("examples/ecs", w.settings("ecs")...)
	bucket, program := bucketOf(t, all), programtest.Path(t, "examples/flights")
	first, second := freeport.Must(t), freeport.Must(t)
	leader := w.aws.startTask("sabot-flights", "coordinator", program, first)
	leader.wait("metrics on an empty bucket", func() bool {
		stalled, ok := leader.metrics("flights")["StalledSeconds"]
		return ok && stalled == 0
	})
	standby := w.aws.startTask("sabot-flights", "coordinator", program, second)
	worker := w.aws.startTask("sabot-flights", "worker", program, first, second)
	for _, k := range []task{leader, standby, worker} {
		k.wait("a healthy task", k.healthy)
	}
	w.aws.checkFlights(worker.process, bucket, w.aws.putFlights(bucket))
	checkAlarms(leader.process, all, "flights")
	w.aws.checkScaling(leader.process, all)
	for _, k := range []task{leader, standby, worker} {
		k.wait("a healthy task", k.healthy)
	}
	for _, name := range []string{"token", "page-token"} {
		secret := all[fmt.Sprintf("module.flights.aws_secretsmanager_secret.tokens[%q]", name)]
		token := w.aws.secret(admin, secret.text(t, "arn"))
		if bytes.Contains(w.state("examples/ecs"), []byte(token)) {
			t.Errorf("the %s is in Terraform's state", name)
		}
		page := worker.page.send("GET", "/v1/jobs/flights", "", map[string]string{"Authorization": "Bearer " + token})
		if !bytes.Contains(page, []byte(`"live":true`)) {
			t.Errorf("the page does not show a running job: %s", page)
		}
	}
}

// checkScaling checks that the example's leader can resize the workers' service, and that its role
// reaches no other service. moto ignores the conditions of the policy.
func (m aws) checkScaling(leader *process, all map[string]resource) {
	update := func(as credentials, service string) (int, []byte) {
		request := fields{"cluster": "sabot-flights", "service": service, "desiredCount": 0}
		return m.try(as, "ecs", "POST", "/", m.encode(request),
			map[string]string{"Content-Type": "application/x-amz-json-1.1", "X-Amz-Target": ecsAPI + "UpdateService"})
	}
	for module, service := range map[string]string{"role": "worker", "coordinator_role[0]": "coordinator"} {
		role := all["module.flights.module."+module+".aws_iam_role.job"].text(m.t, "arn")
		if status, body := update(m.assume(role), service); status != http.StatusForbidden {
			m.t.Errorf("%s has updated the service %s: %d %s", role, service, status, body)
		}
	}
	m.ok(update(admin, "worker"))
	leader.wait("the leader to restore the workers", func() bool {
		var found struct{ Services []struct{ DesiredCount int } }
		request := fields{"cluster": "sabot-flights", "services": []string{"worker"}}
		m.rpc(admin, "ecs", ecsAPI+"DescribeServices", request, &found)
		return found.Services[0].DesiredCount > 0
	})
}

// TestJobFiles runs the sabot program on Lambda and ECS, with secrets, files, a key and a boundary.
func TestJobFiles(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const folder, row = "testdata/jobfiles", `{"n":1,"label":"a;b=c open sesame"}`
	const token = "the token of the hooks"
	w := newWorkspace(t).withFunctions(programtest.Path(t, "cmd/sabot"))
	bundle := strings.Repeat("larger than an environment\n", 8000)
	w.write(folder+"/ca.pem", bundle)
	checkFiles := func(tmp string) {
		t.Helper()
		if read(t, tmp+"/files/tls/ca.pem") != bundle || read(t, tmp+"/files/token") != token {
			t.Error("the process has other files")
		}
	}
	all := w.deploy(folder)
	bucket, program, addr := bucketOf(t, all), programtest.Path(t, "cmd/sabot"), freeport.Must(t)
	checkOptions(t, all)

	coordinator := w.aws.startTask("sabot-copy-eu", "coordinator", program, addr)
	worker := w.aws.startTask("sabot-copy-eu", "worker", program, addr)
	coordinator.wait("a healthy coordinator", coordinator.healthy)
	worker.wait("a healthy worker", worker.healthy)
	w.aws.s3("PUT", "ecs-data/1.jsonl", `{"n":1}`)
	w.aws.checkRows(worker.process, "ecs-data", "out/", row)
	checkFiles(worker.tmp)
	for token, want := range map[string]int{token: http.StatusNoContent, "wrong": http.StatusUnauthorized} {
		worker.wait(fmt.Sprint("status ", want, " through the coordinator"), func() bool {
			status, _ := coordinator.source.try(credentials{}, "", "POST", "/", `{"n":1}`,
				map[string]string{"Authorization": "Bearer " + token})
			return status == want
		})
	}

	// In a rollout, a new worker must neither exit nor be healthy until its coordinator runs.
	w.write(folder+"/job.sql", strings.Replace(read(t, folder+"/job.sql"), "${note}", "new", 1))
	bundle = "renewed"
	w.write(folder+"/ca.pem", bundle)
	w.apply(folder)
	next := w.aws.startTask("sabot-copy-eu", "worker", program, addr)
	next.wait("the new worker to wait", func() bool { return strings.Contains(next.log(), "differs from the committed") })
	if next.healthy() {
		t.Error("the new worker is healthy under the old coordinator")
	}
	coordinator.stop()
	coordinator = w.aws.startTask("sabot-copy-eu", "coordinator", program, addr)
	coordinator.wait("the new worker to be healthy", next.healthy)
	worker.stop()
	const newRow = `{"n":2,"label":"new open sesame"}`
	w.aws.s3("PUT", "ecs-data/2.jsonl", `{"n":2}`)
	w.aws.checkRows(next.process, "ecs-data", "out/", row, newRow)
	checkFiles(next.tmp)

	f := w.aws.startFunction("sabot-copy", program)
	f.invoke("{}", 0)
	checkFiles(f.tmp)
	w.aws.s3("PUT", bucket+"/lambda/2.jsonl", `{"n":2}`)
	f.deliver(w.aws, 1, 1)
	w.aws.s3("PUT", bucket+"/lambda/1.jsonl", `{"n":2}`) // only its notification reveals this file
	f.deliver(w.aws, 1, 2)
	w.aws.checkRows(f.process, bucket, "lambda/out/", newRow, newRow)
	f.deliver(w.aws, 0, 2)

	for _, method := range []string{"PUT", "GET", "DELETE"} {
		for key, allowed := range map[string]bool{"copy/test": true, "copy-eu/CURRENT": false} {
			status, body := w.aws.try(f.role, "s3", method, "/"+bucket+"/jobs/"+key, "", nil)
			if (allowed && status >= 300) || (!allowed && !denied(string(body))) {
				t.Errorf("%s of %s with the role of job copy: %d %s", method, key, status, body)
			}
		}
	}
}

// misreported lists the attributes that moto does not return as they were set.
var misreported = []string{
	"availability_zone_rebalancing", "capacity_provider_strategy", "description", "eventbridge",
	"health_check_grace_period_seconds", "image_config",
}

// deploy applies a folder, checks that a second plan is empty, and starts to enforce policies.
func (w workspace) deploy(folder string, settings ...string) map[string]resource {
	w.t.Helper()
	all := w.apply(folder, settings...)
	plan := w.must(folder, append([]string{"plan"}, settings...)...)
	for _, change := range regexp.MustCompile(`(?m)^ {6}[-+~] (\w+)`).FindAllStringSubmatch(plan, -1) {
		if !slices.Contains(misreported, change[1]) {
			w.t.Errorf("a second plan changes %s:\n%s", change[1], plan)
			break
		}
	}
	w.aws.enforce()
	return all
}

func bucketOf(t *testing.T, all map[string]resource) string {
	return all["module.bucket.aws_s3_bucket.jobs"].text(t, "bucket")
}

// checkOptions checks the settings that moto stores but does not act on.
func checkOptions(t *testing.T, all map[string]resource) {
	key := all["aws_kms_key.jobs"].text(t, "arn")
	for _, c := range []struct{ address, attribute, want string }{
		{".aws_iam_role.", "permissions_boundary", all["aws_iam_policy.boundary"].text(t, "arn")},
		{".aws_iam_role_policy.job", "policy", key},
		{".aws_iam_role_policy.start", "policy", key},
		{".aws_iam_role_policy.start", "policy", `"arn:aws:ecr:eu-central-1:123456789012:repository/team/sabot"`},
		{".aws_s3_bucket_server_side_encryption_configuration.", "rule", key},
		{".aws_cloudwatch_log_group.", "kms_key_id", key},
		{".aws_secretsmanager_secret.", "kms_key_id", key},
		{".aws_sqs_queue.", "kms_master_key_id", key},
		{".aws_iam_role_policy.tasks", "policy", `:function:sabot-copy_task"]`},
		{".aws_iam_role_policy.tasks", "policy", `:function:sabot-copy"}`},
		{".aws_lambda_function.", "kms_key_arn", key},
		{".aws_lambda_function.", "vpc_config", all["aws_security_group.clients"].text(t, "id")},
		{".aws_ecs_service.", "deployment_circuit_breaker", "enable:true rollback:true"},
		{".aws_service_discovery_service.", "force_destroy", "true"},
		{`.aws_ecs_task_definition.role["worker"]`, "ephemeral_storage", "size_in_gib:100"},
		{`.aws_ecs_task_definition.role["worker"]`, "container_definitions", `"SABOT_CACHE_SIZE","value":"82GiB"`},
		{".aws_ecs_service.leader", "load_balancer", all["aws_lb_target_group.hooks"].text(t, "arn")},
		{`.source["hooks relay"]`, "referenced_security_group_id", all["module.ecs.aws_security_group.job"].text(t, "id")},
		{`.source["hooks range 0"]`, "cidr_ipv4", "10.1.0.0/16"},
		{".aws_vpc_security_group_ingress_rule.source", "to_port", "8081"},
	} {
		found := false
		for address, r := range all {
			if strings.Contains(address, c.address) {
				found = true
				if got := fmt.Sprint(r[c.attribute]); !strings.Contains(got, c.want) {
					t.Errorf("%s of %s is %s, want %s", c.attribute, address, got, c.want)
				}
			}
		}
		if !found {
			t.Errorf("no resource matches %s", c.address)
		}
	}
}

// checkAlarms checks that each alarm has a runbook entry, and that an idle job reports 0 for it.
func checkAlarms(p *process, all map[string]resource, job string) {
	runbook := strings.ReplaceAll(strings.ToLower(read(p.t, "../docs/operate/runbook.md")), " ", "-")
	for address, alarm := range all {
		if !strings.Contains(address, ".aws_cloudwatch_metric_alarm.") {
			continue
		}
		_, anchor, _ := strings.Cut(alarm.text(p.t, "alarm_description"), "runbook.md#")
		if !strings.Contains(runbook, "#-"+anchor+"\n") {
			p.t.Errorf("the runbook has no heading for %s", address)
		}
		// These have no data while the job is healthy, or without a replication slot.
		silent := []any{"SinkDelaySeconds", "FailingRows", "RetainedLogBytes", "RetainedLogPercent"}
		if alarm["namespace"] == "Sabot" && !slices.Contains(silent, alarm["metric_name"]) {
			p.wait("a 0 for "+address, func() bool {
				value, ok := p.metrics(job)[alarm.text(p.t, "metric_name")]
				return ok && value == 0
			})
		}
	}
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// putFlights uploads the examples' input, and returns the expected output.
func (m aws) putFlights(bucket string) []string {
	flights, err := oracle.Flights(flightsFile)
	if err != nil {
		m.t.Fatal(err)
	}
	m.s3("PUT", bucket+"/input/flights.parquet", read(m.t, flightsFile))
	return oracle.Hourly(oracle.Closed(flights))
}

func (m aws) checkFlights(p *process, bucket string, want []string) {
	var got []string
	folder := m.t.TempDir()
	p.wait("the output", func() bool {
		for _, key := range m.list(bucket, "output/", ".parquet") {
			if err := os.WriteFile(filepath.Join(folder, path.Base(key)), m.s3("GET", key, ""), 0o644); err != nil {
				m.t.Fatal(err)
			}
		}
		var err error
		if got, err = oracle.Published(folder); err != nil {
			m.t.Fatal(err)
		}
		return len(got) >= len(want)
	})
	if diff := oracle.Diff(want, got); diff != "" {
		m.t.Error(diff)
	}
}

// checkRows waits for JSON lines in a folder, and compares them with want, which must be sorted.
func (m aws) checkRows(p *process, bucket, folder string, want ...string) {
	var got []string
	p.wait("the output in "+folder, func() bool {
		got = nil
		for _, key := range m.list(bucket, folder, ".jsonl") {
			got = append(got, strings.Split(strings.TrimSpace(string(m.s3("GET", key, ""))), "\n")...)
		}
		return len(got) >= len(want)
	})
	slices.Sort(got)
	if !slices.Equal(got, want) {
		m.t.Errorf("%s has %q, want %q", folder, got, want)
	}
}
