package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/mototest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// These tests follow the advice of messages that need an address, which the cases of TestRemedies lack.

const remedyToken = "a-token-of-enough-characters"

func newServerRemedy(t *testing.T) *remedy {
	r := newRemedy(t, "", nil, nil)
	r.script(folder, countSales)
	r.put("token", remedyToken)
	return r
}

// spawn runs a command until the test ends.
func (r *remedy) spawn(line string) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run(ctx, strings.Fields(line), io.Discard, io.Discard)
	}()
	r.Cleanup(func() {
		cancel()
		<-ended
	})
}

// awaitReply repeats a request until its reply has a phrase. host is its Host header.
func (r *remedy) awaitReply(address, host, path, token, phrase string) {
	r.Helper()
	tier.Wait(r, phrase, func() bool {
		req, err := http.NewRequestWithContext(r.Context(), http.MethodGet, "http://"+address+path, nil)
		r.must(err)
		req.Host, req.Close = host, true
		req.Header.Set("Authorization", "Bearer "+token)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			r.message = err.Error()
			return false
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		r.message = string(body)
		return err == nil && r.has(phrase)
	}, func() string { return r.message })
}

func TestRemediesOfACluster(t *testing.T) {
	tier.Full(t)
	r, address := newServerRemedy(t), freeport.Must(t)
	reach := " --coordinator " + address + " --token-file token"
	r.perform([]string{
		"fails coordinator j.sql --listen :" + freeport.Port(address),
		"shows without a token would let anyone take part in the job: set --token-file",
	})
	r.spawn("coordinator j.sql --token-file token --token-without-tls --listen :" + freeport.Port(address))
	r.perform([]string{
		"await status" + reach + " => coordinator",
		"fails worker j.sql --coordinator " + address,
		"shows the token is missing or wrong: give all processes of the job the same --token-file",
	})
	r.spawn("worker j.sql" + reach)
	r.perform([]string{
		"await sql --csv -c table/**/j.w => n 1",
		"fails savepoint create before",
		"shows pass the address of its coordinator with --coordinator",
		"sabot savepoint create before" + reach,
		"fails rescale --partitions 2",
		"shows no coordinator responds: name that of a cluster with --coordinator",
		"sabot rescale --partitions 2" + reach,
		"want table j.w => 1",
	})
}

func TestRemedyOfWorkersWithOneName(t *testing.T) {
	tier.Full(t)
	r, address := newServerRemedy(t), freeport.Must(t)
	reach := " --coordinator " + address
	r.spawn("coordinator j.sql --listen " + address)
	r.spawn("worker j.sql --name twin" + reach)
	r.spawn("worker j.sql --name twin" + reach)
	var ids []string
	tier.Wait(t, "two workers", func() bool {
		status, _ := callProgram(t, "status"+reach)
		ids = regexp.MustCompile(`(?m)^ *[0-9a-f]{16}`).FindAllString(status, -1)
		return len(ids) == 2
	})
	r.perform([]string{"fails retire twin" + reach, "shows give the id that sabot status shows"})
	r.expect("retire "+ids[0]+reach, 0)
}

func TestRemediesOfThePage(t *testing.T) {
	tier.Full(t)
	r, first, second := newServerRemedy(t), freeport.Must(t), freeport.Must(t)
	r.turn("")
	r.spawn("ui --bucket .sabot --listen " + first)
	r.awaitReply(first, "example.com", "/v1/jobs", "", "for remote access, start the process with --http-token-file")
	r.perform([]string{"fails ui --bucket .sabot --listen " + first, "shows choose another address with --listen"})
	r.spawn("ui --bucket .sabot --http-token-file token --listen " + second)
	r.awaitReply(second, "example.com", "/v1/jobs", remedyToken, `"name":"j"`)

	long := fmt.Sprintf("select n from j.w where length('%s') > 0", strings.Repeat("x", 20_000))
	r.awaitReply(first, "localhost", "/v1/jobs/j/query?sql="+url.QueryEscape(long), "",
		"the query is too long for the page: use sabot sql")
	r.perform([]string{"want " + long + " => 1"})
}

func TestRemedyOfAHealthCheck(t *testing.T) {
	tier.Full(t)
	r, address := newServerRemedy(t), freeport.Must(t)
	r.spawn("run j.sql --http " + address)
	r.perform([]string{"fails healthcheck", "shows set --http or SABOT_HTTP to the address of the process to check"})
	tier.Wait(t, "a healthy process", func() bool {
		_, code := callProgram(t, "healthcheck --http "+address)
		return code == 0
	})
}

func TestRemedyOfAProjectForADatabase(t *testing.T) {
	tier.Full(t)
	p := newProject(t, servertest.StartPostgres(t))
	p.expect("init shop --language go --from "+p.db.URL, 2, "--from writes a job in SQL: omit --language")
	p.expect("init shop --from "+p.db.URL, 0, "sabot run job.sql")
}

func TestRemedyForAMissingRegistry(t *testing.T) {
	tier.Full(t)
	endpoint := mototest.Start(t)
	r := &remedy{project: newProject(t, nil)}
	r.startKafka()
	t.Setenv("AWS_ACCESS_KEY_ID", "testing")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testing")
	table := "create table t with (" + outTopic + ", format.avro.glue.name = 'shop', format.avro.create = true, " +
		"format.avro.glue.region = 'us-east-1', format.avro.glue.endpoint = '" + endpoint + "'); "
	r.do("job "+watchedSales+table+"insert into t table sales;", "refused", "shows does not exist in Glue")
	body := fmt.Sprintf(`{"RegistryName": %q}`, r.match(`aws glue create-registry --registry-name (\S+)`))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, endpoint, strings.NewReader(body))
	r.must(err)
	req.Header.Set("X-Amz-Target", "AWSGlue.CreateRegistry")
	req.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=testing/20240101/us-east-1/glue/aws4_request")
	answer, err := http.DefaultClient.Do(req)
	r.must(err)
	r.must(answer.Body.Close())
	r.do("run", "want "+table+"table t => 1")
}

func TestRemedyForARelayToLoopback(t *testing.T) {
	tier.Full(t)
	r, address := newServerRemedy(t), freeport.Must(t)
	source, relay := freeport.Port(freeport.Must(t)), freeport.Port(freeport.Must(t))
	coordinator := "coordinator j.sql --listen " + address + " --relay sales=:" + relay
	r.do("job create table sales (n int) with (connector = 'http', listen = '127.0.0.1:"+source+"'); "+countOfSales,
		"fails "+coordinator, "write listen = '127.0.0.1:"+source+"' => listen = ':"+source+"'",
		"shows which other machines cannot reach")
	r.spawn(coordinator)
	r.spawn("worker j.sql --coordinator " + address)
	tier.Wait(t, "the relay to accept a row", func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://127.0.0.1:"+relay,
			strings.NewReader(`{"n": 1}`))
		r.must(err)
		req.Close = true
		req.Header.Set("Idempotency-Key", "first")
		res, err := http.DefaultClient.Do(req)
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusNoContent
	})
	r.do("want table j.v => 1")
}
