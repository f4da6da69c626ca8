GO ?= go
export CGO_ENABLED = 0

# All targets share these flags, because each variation compiles the dependencies again. They omit debug
# information, gRPC's xDS support and Lambda's retired go1.x runtime.
# Arrow's compute kernels are slow to optimize, and are linked only because its Parquet packages import them.
# With -toolexec, only the compiler and the linker postpone garbage collection. Tests need no inlining.
ARROW_KERNELS = github.com/apache/arrow-go/v18/arrow/compute/internal/kernels
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -tags=disable_grpc_modules,lambda.norpc -ldflags=-s \
	-gcflags=all=-dwarf=false '-gcflags=$(ARROW_KERNELS)=-dwarf=false -N -l' '-toolexec=env GOGC=400' \
	'-gcflags=github.com/sabot-stream/sabot/test/...=-dwarf=false -l'

.PHONY: help goflags install wheel run flights ui routes live lakehouse test test-work test-race flakes
.PHONY: test-integration test-full test-all race fuzz lint vulncheck fmt build reference docs image release lambda
.PHONY: lambda-local cluster cluster-kill cluster-burst cluster-scale cluster-status cluster-down page-libraries proto
.PHONY: clean test-overlapped test-postgres18 flakes-changed

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 18

goflags: ## print make's flags; to share its cache: export CGO_ENABLED=0 GOFLAGS="$(make -s goflags)"
	@echo "$$GOFLAGS"

# Warns if the build cache is cold.
ANNOUNCE = GO="$(GO)" .ci/announce

install: ## install the sabot command in Go's bin folder, by default ~/go/bin
	@$(ANNOUNCE) ./cmd/sabot
	$(GO) install ./cmd/sabot

wheel: ## build the Python wheel for this machine in bin/wheel; needs only Go
	@$(ANNOUNCE) ./cmd/sabot
	@$(GO) build -o bin/ ./cmd/sabot
	@rm -rf bin/wheel
	@cd deploy && $(GO) run ./cmd/wheel -output $(CURDIR)/bin/wheel $(CURDIR)/bin/sabot

run: ## keep a SQL view of the flights in testdata, and resume it in a new process
	@$(ANNOUNCE) ./examples/delays
	@$(GO) run ./examples/delays

flights: ## run the Go example on the same flights
	@$(ANNOUNCE) ./examples/flights
	@$(GO) run ./examples/flights

ui: ## show the jobs of the bucket .sabot in the browser
	@$(ANNOUNCE) ./cmd/sabot
	@$(GO) run ./cmd/sabot ui

routes: ## run the routes example on the same flights
	@$(ANNOUNCE) ./examples/routes
	@$(GO) run ./examples/routes

live: ## add up sales from Kafka to Kafka, with an in-process broker
	@$(ANNOUNCE) ./examples/live
	@$(GO) run ./examples/live

lakehouse: ## keep an Iceberg table up to date with a join of two Postgres tables; needs Postgres
	@$(ANNOUNCE) ./cmd/sabot
	@$(GO) build -o bin/ ./cmd/sabot
	@examples/lakehouse/demo

# make lint runs vet. The slowest packages are listed first, so that they start first. Many tests mostly wait, so
# we run more of them at once than there are cores.
TEST = $(GO) test -vet=off
OVERLAP = -p $(JOBS) -parallel $(JOBS)
CORES = $(shell getconf _NPROCESSORS_ONLN)
JOBS = $(shell expr $(CORES) + 2)
SLOWEST = ./test/sql/jobs ./test/engine/clusters
SLOWEST_INTEGRATION = ./test/sql/jobs ./test/systems ./cmd/sabot ./connectors/mysql ./connectors/postgres
SLOWEST_FULL = ./test/programs ./test/systems ./test/systems/mirrors ./cmd/sabot ./connectors/postgres ./terraform \
	./internal/startup
SLOWEST_RACE = ./objstate ./objstate/segment
SELECT = $(GO) run ./internal/testutil/selecttests

test: ## run the unit tier, which needs only Go
	@$(ANNOUNCE) ./examples/delays
	@packages=$$($(SELECT) unit) && SABOT_TIER=unit $(TEST) $(OVERLAP) $(SLOWEST) $$packages
	@echo "That was the engine, SQL, the SQL server and client views, over files. CONTRIBUTING.md describes the other tiers."

test-work: ## compare the work of fixed jobs with its recorded counts; ARGS=-update records them
	SABOT_TIER=full $(TEST) ./test/engine/work $(ARGS)

RACE_PACKAGES = ^\./(objstate|objstore|internal/(storage|coord|control|worker|node))(/|$$)

test-race: ## run the unit tests of the most concurrent packages with the race detector; needs a C compiler
	@packages=$$($(SELECT) unit | tr ' ' '\n' | grep -E '$(RACE_PACKAGES)') && \
		SABOT_TIER=unit CGO_ENABLED=1 $(TEST) -race $(OVERLAP) -timeout 30m $(SLOWEST_RACE) $$packages

LOAD = $(CORES)

flakes: ## repeat unit tests, shuffled and under load: make flakes ONLY=./objstore/... LOAD=8
	@packages=$$($(SELECT) unit) && SABOT_TIER=unit GO="$(GO)" .ci/flakes $(LOAD) 20 $(OVERLAP) $(or $(ONLY),$(SLOWEST) $$packages)

SINCE = $(shell git rev-list -1 --first-parent --before='2 days ago' HEAD)

flakes-changed: integration-tools ## repeat recently changed tests five times as often, with their servers: make flakes-changed SINCE=main
	@tests=$$($(SELECT) changed $(SINCE)) && if [ -z "$$tests" ]; then echo "No test has changed since $(SINCE)."; \
		else SABOT_TIER=integration GO="$(GO)" .ci/flakes $(LOAD) 100 $(OVERLAP) $$tests; fi

# Each tier needs its own flags. With equal flags, Go's cache would keep the results of only the tier that ran last.
test-integration: integration-tools ## run the unit and integration tiers; installs the servers that they need
	SABOT_TIER=integration $(TEST) $(OVERLAP) -timeout 70m $(SLOWEST_INTEGRATION) ./...
	cd deploy && $(TEST) ./monitoring ./wheel

test-full: lint docs test-all race fuzz ## run all tiers, the race detector and the fuzzers; needs root for containers

# Tests that need an idle machine run last.
test-all: export SABOT_TIER = full
test-all: full-tools
	$(MAKE) -j2 test-overlapped test-postgres18
	@alone=$$($(SELECT) alone) && $(TEST) -p 1 -parallel 1 -timeout 1h $$alone
	cd deploy && PATH="$$PATH:$(CURDIR)/.tools/conda/helm/bin" $(TEST) -timeout 20m ./...
	cd test/web/page && $(TEST) ./...
	cd bench/peers/pebble && $(GO) vet .
	$(MAKE) page-libraries && git diff --exit-code --stat internal/web/assets/vendor
	promtool test rules deploy/monitoring/alerts_test.yaml

# One of the JOBS is left to test-postgres18.
test-overlapped:
	@alone=$$($(SELECT) alone) && \
		$(TEST) -p $$(($(JOBS) - 1)) -parallel $(JOBS) -timeout 3h -skip "$${alone#*-run=}" $(SLOWEST_FULL) ./...

test-postgres18:
	SABOT_POSTGRES=$(POSTGRES18) $(TEST) -timeout 2h ./connectors/postgres

race: ## run the tests that need no server with the race detector; needs a C compiler
	SABOT_TIER=unit CGO_ENABLED=1 $(TEST) -race -short -timeout 1h ./...

FUZZTIME = 10s

fuzz: ## run each fuzz target: make fuzz FUZZTIME=1m
	.ci/fuzz $(FUZZTIME)

STATICCHECK = $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2

lint: ## run gofmt, the rules for conditions, go vet and staticcheck
	@test -z "$$(gofmt -l *.go */)" || { echo "run make fmt to format these files:"; gofmt -l *.go */; exit 1; }
	$(GO) run ./internal/testutil/stylecheck .
	$(GO) vet ./...
	cd deploy && $(GO) vet ./...
	cd test/web/page && $(GO) vet ./...
	$(STATICCHECK) ./...
	cd deploy && $(STATICCHECK) ./...
	cd test/web/page && $(STATICCHECK) ./...

vulncheck: ## report known vulnerabilities in the code that Sabot calls; needs access to vuln.go.dev
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

fmt: ## format the code
	gofmt -w .

build: ## build static binaries in bin/
	$(GO) build -o bin/ ./cmd/... ./examples/... ./bench/cmd/sabot-bench

reference: ## generate docs/reference from the code
	$(TEST) ./test/docs/reference ./cmd/sabot -run TestReferenceIsCurrent -update

docs: mkdocs ## build the documentation in bin/docs, and check its links; needs Python
	@NO_MKDOCS_2_WARNING=1 .tools/mkdocs/bin/python -B -m mkdocs build --strict -f docs/.site/mkdocs.yml
	@echo "To read it at http://127.0.0.1:8000, run: python3 -m http.server -b 127.0.0.1 -d bin/docs"

# Only for this target: make lambda without JOB is for job files.
image: JOB = $(if $(PYTHON_JOB),./cmd/sabot,./examples/flights)
image: $(if $(PYTHON_JOB),$(if $(SABOT_UV),,uv))

image: ## build an image without Docker: make image JOB=./examples/flights PUSH=ghcr.io/me/flights:1, or PYTHON_JOB=FOLDER
	@cd deploy && $(GO) run ./cmd/image -dir .. -output $(CURDIR)/bin/image/$(notdir $(or $(PYTHON_FOLDER),$(JOB))) \
		$(if $(PUSH),-push $(PUSH)) $(if $(ARCH),-platforms linux/$(ARCH)) $(if $(PYTHON_JOB),$(PYTHON_FLAGS)) $(JOB)

# Not every shell expands the tilde in PYTHON_JOB=~/fraud.
PYTHON_FOLDER = $(abspath $(patsubst ~/%,$(HOME)/%,$(PYTHON_JOB)))
PYTHON_FLAGS = -python $(PYTHON_FOLDER) -include '$(PYTHON_FILES)' -uv $(or $(SABOT_UV),$(CURDIR)/.tools/uv/bin/uv) \
	$(if $(DEBIAN_MIRROR),-debian $(DEBIAN_MIRROR))

# A release includes Go's standard library, so it needs the newest patch version. go.mod names only the oldest
# version that works: a toolchain line there would make every user download a toolchain.
RELEASE_GO = $(or $(shell $(GO) list -m -f '{{.Version}}' go@patch),\
	$(error cannot look up Go's newest patch version; name one, as in RELEASE_GO=1.27.5))

release: ## build the files of a release in bin/release; with PUSH=ghcr.io/sabot-stream/sabot also the image
	@rm -rf bin/release
	@cd deploy && GOTOOLCHAIN=go$(RELEASE_GO) $(GO) run ./cmd/release -output $(CURDIR)/bin/release \
		$(if $(PUSH),-push $(PUSH))

lambda: ## package a job for AWS Lambda on arm64, or ARCH=amd64: make lambda JOB=./examples/flights; without JOB: for job files, as in FILES=orders.sql
	@$(GO) run ./lambda/package $(if $(ARCH),-arch $(ARCH)) -files "$(FILES)" $(JOB)

FUNCTION = http://127.0.0.1:9001/2015-03-31/functions/function/invocations

lambda-local: $(if $(SABOT_RIE),,rie) ## run a job as a function on this machine: make lambda-local JOB=./examples/flights
	@$(GO) build -o bin/lambda/bootstrap $(or $(JOB),./lambda/bootstrap)
	@echo "Take a turn with: curl -d '{}' $(FUNCTION)"
	@$(or $(SABOT_RIE),.tools/aws-lambda-rie) --runtime-interface-emulator-address 127.0.0.1:9001 --runtime-api-address 127.0.0.1:9002 bin/lambda/bootstrap

cluster: ## run a job in a local cluster, on a folder or with STORE=minio
	@localstack/cluster up

cluster-kill: ## kill a random worker of the cluster
	@localstack/cluster kill

cluster-burst: ## add input to the cluster, which starts more workers for it
	@localstack/cluster burst

cluster-scale: ## fix the number of workers: make cluster-scale N=5, or N=auto
	@localstack/cluster scale $(N)

cluster-status: ## show the status of the cluster until interrupted
	@localstack/cluster status

cluster-down: ## stop the cluster
	@localstack/cluster down

page-libraries: ## bundle the libraries of the web page; needs npm
	cd internal/web/bundle && npm ci --ignore-scripts --no-audit --no-fund && node build.js && rm -r node_modules

proto: ## generate Go code from the .proto files; needs protoc, protoc-gen-go and protoc-gen-go-grpc
	protoc --go_out=. --go_opt=module=github.com/sabot-stream/sabot checkpoint/pb/checkpoint.proto
	protoc -I . --go_out=. --go_opt=module=github.com/sabot-stream/sabot --go-grpc_out=. \
		--go-grpc_opt=module=github.com/sabot-stream/sabot internal/control/pb/control.proto

clean: ## remove the binaries, and the state and output of make run and make cluster
	rm -rf .sabot .cluster out bin

include bench/bench.mk test/tools.mk
