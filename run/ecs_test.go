package run

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/testutil/awstest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
)

const workerService = "arn:aws:ecs:eu-north-1:123456789012:service/shop/worker"

// fakeECS serves workerService. Like the policy of the Terraform module, it accepts only requests
// that change nothing but the count.
type fakeECS struct {
	t       *testing.T
	desired atomic.Int64
	updates atomic.Int64
	denies  atomic.Bool // the role may not update the service
}

func (e *fakeECS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close") // other tests look for leaked goroutines
	var in struct {
		Cluster, Service string
		Services         []string
		DesiredCount     int64
	}
	body := json.NewDecoder(r.Body)
	body.DisallowUnknownFields()
	err := body.Decode(&in)
	if err != nil || in.Cluster != "shop" || in.Service+strings.Join(in.Services, "") != "worker" {
		e.t.Errorf("the request is %+v, %v", in, err)
	}
	if signature := r.Header.Get("Authorization"); !strings.Contains(signature, "/eu-north-1/ecs/aws4_request") {
		e.t.Errorf("the request has the signature %q", signature)
	}
	switch action := r.Header.Get("X-Amz-Target"); {
	case action == "AmazonEC2ContainerServiceV20141113.DescribeServices":
		fmt.Fprintf(w, `{"services":[{"status":"ACTIVE","desiredCount":%d}],"failures":[]}`, e.desired.Load())
	case action != "AmazonEC2ContainerServiceV20141113.UpdateService" || e.denies.Load():
		http.Error(w, `{"__type":"AccessDeniedException","Message":"not authorized"}`, http.StatusBadRequest)
	default:
		e.updates.Add(1)
		e.desired.Store(in.DesiredCount)
		fmt.Fprint(w, `{}`)
	}
}

func TestOnlyTheLeaderResizesTheECSService(t *testing.T) {
	tier.Integration(t)
	ecs := &fakeECS{t: t}
	ecs.denies.Store(true)
	server := httptest.NewServer(ecs)
	defer server.Close()
	awstest.Configure(t, "[default]\n"+awstest.Keys, "AWS_ENDPOINT_URL_ECS="+server.URL)

	bucket := shared{mem.New()}
	first := startWatcher(t, bucket, time.Minute, jobcmd.Coordinator{ECSService: workerService, MinWorkers: 2})
	first.says(leads)
	// The standby has another minimum, so that its requests would show.
	second := startWatcher(t, bucket, time.Minute, jobcmd.Coordinator{ECSService: workerService, MinWorkers: 3})
	first.says("must allow ecs:UpdateService on " + workerService)
	ecs.denies.Store(false)
	first.says("can be resized again")
	if ecs.desired.Load() != 2 || ecs.updates.Load() != 1 || second.out.count("resize") != 0 {
		t.Errorf("%d updates have led to %d workers, want one and 2. The standby says:\n%s",
			ecs.updates.Load(), ecs.desired.Load(), &second.out)
	}

	first.ends()
	second.says("from=2 to=3")
	second.ends()
}

func TestECSServiceMustBeAnARN(t *testing.T) {
	w := startWatcher(t, mem.New(), time.Minute, jobcmd.Coordinator{ECSService: "shop/worker"})
	w.says(`--ecs-service: "shop/worker" is not an ARN of the form`)
	if code := <-w.ended; code == 0 {
		t.Error("the coordinator has exited with 0")
	}
}
