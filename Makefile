GO ?= go
export CGO_ENABLED = 0

# All targets share these flags, because each variation compiles the dependencies again. They omit debug
# information, gRPC's xDS support and Lambda's retired go1.x runtime.
# Arrow's compute kernels are slow to optimize, and are linked only because its Parquet packages import them.
# The compiler and the linker collect garbage less often. With -toolexec, jobs and tests do not inherit that.
ARROW_KERNELS = github.com/apache/arrow-go/v18/arrow/compute/internal/kernels
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -tags=disable_grpc_modules,lambda.norpc -ldflags=-s \
	-gcflags=all=-dwarf=false '-gcflags=$(ARROW_KERNELS)=-dwarf=false -N -l' '-toolexec=env GOGC=400'

.PHONY: help install run flights ui routes live lakehouse test race lint fmt build bench bench-pebble bench-flink minio versitygw azurite kafka \
	iceberg-catalog kinesis terraform providers moto duckdb tpch proto clean image release lambda lambda-local rie uv
.PHONY: goflags flakes test-work test-race test-integration test-full test-all fuzz integration-tools full-tools postgres helm kubernetes sql-clients jdbc
.PHONY: wheel python-packages python-tools recipes vulncheck
.PHONY: iceberg-readers iceberg-writers postgres18 mysql mariadb
.PHONY: bench-compare bench-dbsp bench-python bench-report bench-programs bench-page page-libraries
.PHONY: docs reference cluster cluster-burst cluster-kill cluster-scale cluster-status cluster-down

help: ## list the targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 18

goflags: ## print the compiler flags; to share make's build cache: export CGO_ENABLED=0 GOFLAGS="$(make -s goflags)"
	@echo "$$GOFLAGS"

# Says so first if the build cache is cold.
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

flights: ## run the flights example, which is written in Go, on the same flights
	@$(ANNOUNCE) ./examples/flights
	@$(GO) run ./examples/flights

ui: ## show the jobs of the bucket .sabot in the browser, whether they run or not
	@$(ANNOUNCE) ./cmd/sabot
	@$(GO) run ./cmd/sabot ui

routes: ## run the routes example on the same flights
	@$(ANNOUNCE) ./examples/routes
	@$(GO) run ./examples/routes

live: ## add up sales from Kafka to Kafka while they happen, with an in-process broker; kill it and start it again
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
SLOWEST_INTEGRATION = ./test/systems ./connectors/postgres ./test/programs ./test/engine/clusters ./connectors/mysql
SLOWEST_RACE = ./objstate ./objstate/segment
SELECT = $(GO) run ./internal/testutil/selecttests

test: ## run the unit tier, which needs only Go
	@$(ANNOUNCE) ./examples/delays
	@packages=$$($(SELECT) unit) && SABOT_TIER=unit $(TEST) $(OVERLAP) $(SLOWEST) $$packages
	@echo "That was the engine, SQL and the file connector. make test-integration adds lint, the other connectors,"
	@echo "the programs, the examples in the docs and long random histories. CONTRIBUTING.md describes all tiers."

test-work: ## compare the work of fixed jobs with its recorded counts; ARGS=-update records them
	SABOT_TIER=full $(TEST) ./test/engine/work $(ARGS)

RACE_PACKAGES = ^\./(objstate|objstore|internal/(storage|coord|control|worker|node))(/|$$)

test-race: ## run the unit tests of the most concurrent packages with the race detector; needs a C compiler
	@packages=$$($(SELECT) unit | tr ' ' '\n' | grep -E '$(RACE_PACKAGES)') && \
		SABOT_TIER=unit CGO_ENABLED=1 $(TEST) -race $(OVERLAP) -timeout 30m $(SLOWEST_RACE) $$packages

LOAD = $(CORES)

flakes: ## repeat the unit tier, shuffled and under load, or a part of it: make flakes ONLY=./objstore/... LOAD=8
	@packages=$$($(SELECT) unit) && SABOT_TIER=unit GO="$(GO)" .ci/flakes $(LOAD) $(OVERLAP) $(or $(ONLY),$(SLOWEST) $$packages)

test-integration: integration-tools lint ## run lint and the integration tier; installs the servers that it needs
	@tests=$$($(SELECT) integration) && SABOT_TIER=integration $(TEST) $(OVERLAP) -timeout 70m $(SLOWEST_INTEGRATION) $$tests
	cd deploy && $(TEST) ./monitoring ./wheel

test-full: lint docs test-all race fuzz ## run all tiers, the race detector and the fuzzers; needs root for containers

# One package at a time, because this tier asserts elapsed time.
test-all: export SABOT_TIER = full
test-all: full-tools
	$(TEST) -p 1 -timeout 2h ./...
	SABOT_POSTGRES=$(POSTGRES18) $(TEST) -timeout 1h ./connectors/postgres
	cd deploy && PATH="$$PATH:$(CURDIR)/.tools/conda/helm/bin" $(TEST) -timeout 20m ./...
	cd test/web/page && $(TEST) ./...
	cd bench/peers/pebble && $(GO) vet .
	$(MAKE) page-libraries && git diff --exit-code --stat internal/web/assets/vendor
	promtool test rules deploy/monitoring/alerts_test.yaml

race: ## run the tests that need no server with the race detector; needs a C compiler
	SABOT_TIER=unit CGO_ENABLED=1 $(TEST) -race -short -timeout 1h ./...

FUZZTIME = 10s

fuzz: ## run each fuzz target: make fuzz FUZZTIME=1m
	.ci/fuzz $(FUZZTIME)

# A tool that a variable names is not installed again.
integration-tools: postgres $(if $(SABOT_MINIO),,minio) $(if $(SABOT_KAFKA),,kafka)
integration-tools: $(if $(SABOT_DUCKDB)$(shell command -v duckdb),,duckdb) $(if $(SABOT_TPCH),,tpch)
integration-tools: $(if $(SABOT_ICEBERG_READERS),,iceberg-readers) $(if $(SABOT_POSTGRES18),,postgres18)
integration-tools: $(if $(SABOT_MYSQL),,mysql) $(if $(SABOT_MARIADB),,mariadb)
integration-tools: python-packages
	@.ci/need curl curl

full-tools: integration-tools helm python-tools recipes $(if $(SABOT_VERSITYGW),,versitygw) $(if $(SABOT_AZURITE),,azurite)
full-tools: $(if $(SABOT_KINESIS),,kinesis) $(if $(SABOT_MOTO),,moto) $(if $(SABOT_RIE),,rie) $(if $(SABOT_UV),,uv)
full-tools: $(if $(SABOT_SQL_CLIENTS),,sql-clients) $(if $(SABOT_JDBC),,jdbc)
full-tools: $(if $(SABOT_ICEBERG_CATALOG),,iceberg-catalog) $(if $(SABOT_ICEBERG_WRITERS),,iceberg-writers)
full-tools: $(if $(SABOT_PROVIDERS),,providers) $(if $(SABOT_KUBERNETES),,kubernetes)
full-tools: $(if $(SABOT_TERRAFORM)$(shell command -v tofu || command -v terraform),,terraform)
	@.ci/need awscli aws
	@.ci/need chromium chromium chromium-browser google-chrome
	@.ci/need fish fish
	@.ci/need zsh zsh
	@.ci/need prometheus promtool
	@.ci/need rpm rpm
	@.ci/need runc runc
	@.ci/need protobuf-compiler protoc
	@test -f /usr/include/google/protobuf/timestamp.proto || .ci/need libprotobuf-dev timestamp.proto
	@.ci/need systemd systemd-analyze

postgres:
	@.ci/need postgresql initdb /usr/lib/postgresql/*/bin/initdb
	@.ci/need pgbouncer pgbouncer /usr/sbin/pgbouncer
	@test -f /usr/share/i18n/locales/en_US || .ci/need locales locale-gen

POSTGRES18 = $(or $(SABOT_POSTGRES18),$(CURDIR)/.tools/conda/postgres18/bin)

postgres18: .tools/conda/postgres18/bin/initdb ## install PostgreSQL 18 for tests; needs micromamba

.tools/conda/postgres18/bin/initdb:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/postgres18 -c conda-forge postgresql=18

mysql: .tools/conda/mysql/bin/mysqld ## install MySQL 8.4 for tests; needs micromamba

.tools/conda/mysql/bin/mysqld:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/mysql -c conda-forge mysql-server=8.4

mariadb: ## install MariaDB for tests; needs root on Debian
	@.ci/need mariadb-server mariadbd /usr/sbin/mariadbd

helm:
	@command -v helm >/dev/null || test -x .tools/conda/helm/bin/helm || \
		micromamba create -y -q -p $(CURDIR)/.tools/conda/helm -c conda-forge kubernetes-helm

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

docs: .tools/mkdocs/installed ## build the documentation as a searchable site in bin/docs, and check its links; needs Python
	@NO_MKDOCS_2_WARNING=1 .tools/mkdocs/bin/python -B -m mkdocs build --strict -f docs/.site/mkdocs.yml
	@echo "To read it at http://127.0.0.1:8000, run: python3 -m http.server -b 127.0.0.1 -d bin/docs"

.tools/mkdocs/installed: docs/.site/requirements.txt
	python3 -m venv .tools/mkdocs
	.tools/mkdocs/bin/pip install -q --disable-pip-version-check -r $<
	@touch $@

# Only for this target: make lambda without JOB is for job files.
image: JOB = $(if $(PYTHON_JOB),./cmd/sabot,./examples/flights)
image: $(if $(PYTHON_JOB),$(if $(SABOT_UV),,uv))

image: ## make a container image of a job, without Docker: make image JOB=./examples/flights PUSH=ghcr.io/me/flights:1, or PYTHON_JOB=FOLDER
	@cd deploy && $(GO) run ./cmd/image -dir .. -output $(CURDIR)/bin/image/$(notdir $(or $(PYTHON_FOLDER),$(JOB))) \
		$(if $(PUSH),-push $(PUSH)) $(if $(ARCH),-platforms linux/$(ARCH)) $(if $(PYTHON_JOB),$(PYTHON_FLAGS)) $(JOB)

# Not every shell expands the tilde in PYTHON_JOB=~/fraud.
PYTHON_FOLDER = $(abspath $(patsubst ~/%,$(HOME)/%,$(PYTHON_JOB)))
PYTHON_FLAGS = -python $(PYTHON_FOLDER) -include '$(PYTHON_FILES)' -uv $(or $(SABOT_UV),$(CURDIR)/.tools/uv/bin/uv) \
	$(if $(DEBIAN_MIRROR),-debian $(DEBIAN_MIRROR))

UV_VERSION = 0.14.0

uv: .tools/uv/bin/uv ## install uv, which installs a job's requirements into its image; needs Python

.tools/uv/bin/uv:
	python3 -m venv .tools/uv
	.tools/uv/bin/pip install -q --disable-pip-version-check uv==$(UV_VERSION)

# A release includes Go's standard library, so it needs the newest patch version. go.mod names only the oldest
# version that works: a toolchain line there would make every user download a toolchain.
RELEASE_GO = $(or $(shell $(GO) list -m -f '{{.Version}}' go@patch),\
	$(error cannot look up Go's newest patch version; name one, as in RELEASE_GO=1.26.8))

release: ## build the files of a release in bin/release; with PUSH=ghcr.io/sabot-stream/sabot also the image
	@rm -rf bin/release
	@cd deploy && GOTOOLCHAIN=go$(RELEASE_GO) $(GO) run ./cmd/release -output $(CURDIR)/bin/release \
		$(if $(PUSH),-push $(PUSH))

bench: ## run the benchmarks of the hot loops, each next to a plain loop
	$(GO) test -run '^$$' -bench . -benchtime 0.5s ./arrow/... ./internal/worker/exchange/... ./objstate/... ./internal/operators/... ./timers/...

BASE_COMMIT = $(or $(shell git rev-parse -q --verify '$(BASE)^{commit}'),$(error BASE must name a commit, as in BASE=main))

bench-compare: ## run Nexmark on a commit and on the work tree in turn: make bench-compare BASE=main QUERIES=q4,q19 EVENTS=5M
	@$(MAKE) -s bin/base/$(BASE_COMMIT)
	$(GO) build -o bin/ ./bench/cmd/sabot-bench
	bin/sabot-bench nexmark --base bin/base/$(BASE_COMMIT) $(if $(QUERIES),--queries $(QUERIES)) $(if $(EVENTS),--events $(EVENTS)) $(ARGS)

# The sabot-bench of a commit, built with the same toolchain and flags as that of the work tree.
bin/base/%:
	@echo "Building sabot-bench at $*."
	tree=$$(mktemp -d) && trap 'rm -rf "$$tree"' EXIT && git archive $* | tar -x -C "$$tree" && \
		$(GO) build -C "$$tree" -o $(CURDIR)/$@ ./bench/cmd/sabot-bench

bench-pebble: ## compare state access with Pebble: make bench-pebble ARGS="--quick --only read"
	cd bench/peers/pebble && $(GO) run . $(ARGS)

bench-dbsp: bin/bench-dbsp build ## compare with Feldera's DBSP: make bench-dbsp ARGS="--only top"; needs Rust 1.95
	bin/sabot-bench dbsp $(ARGS)

bench-python: .tools/bytewax/installed build ## compare a process function in Python with Bytewax; needs Linux and Python
	.tools/bytewax/bin/python bench/peers/python/compare.py bin/sabot $(ARGS)

.tools/bytewax/installed:
	python3 -m venv $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check bytewax==0.21.1
	@touch $@

bench-flink: bin/flink ## compare with Apache Flink: make bench-flink QUERIES=flights,q4 EVENTS=5M; needs Java 17 and Maven
	$(GO) run ./bench/peers/flink $(if $(QUERIES),-queries $(QUERIES)) $(if $(EVENTS),-events $(EVENTS)) $(ARGS)

bench-report: bench-programs ## measure the figures of docs/PERFORMANCE.md (45 minutes): make bench-report ONLY=flink,tpch
	$(GO) run ./bench/cmd/report measure -only "$(ONLY)" $(ARGS)
	$(GO) run ./bench/cmd/report draw

bench-page: ## update the tables and charts of docs/PERFORMANCE.md from bench/results.jsonl
	$(GO) run ./bench/cmd/report draw

bench-programs: bin/flink bin/bench-dbsp .tools/flights-3m.parquet duckdb tpch minio ## build and install what bench-report runs
	$(GO) build -o bin/ ./cmd/sabot ./bench/cmd/sabot-bench ./examples/flights ./examples/routes ./examples/nexmark
	$(GO) build -o bin/bench-flink ./bench/peers/flink
	$(GO) test -vet=off -c -o bin/bench-fanout ./test/engine/fanout
	cd bench/peers/pebble && $(GO) build -o ../../../bin/bench-pebble .

.tools/flights-3m.parquet:
	@mkdir -p .tools
	cd .tools && archive=$$(npm pack --silent vega-datasets@3.2.1) && \
		tar -xzf $$archive --strip-components=2 package/data/flights-3m.parquet && rm $$archive

# The first build takes about 20 minutes of CPU time.
CARGO_TARGET_DIR ?= $(CURDIR)/.tools/dbsp
bin/bench-dbsp: bench/peers/dbsp/Cargo.toml bench/peers/dbsp/Cargo.lock bench/peers/dbsp/src/main.rs
	cargo build --release --locked --manifest-path $< --target-dir $(CARGO_TARGET_DIR)
	mkdir -p bin && cp $(CARGO_TARGET_DIR)/release/bench-dbsp $@

bin/flink: .tools/flink $(wildcard bench/peers/flink/java/*.java)
	@javac -nowarn -d $@ -cp ".tools/flink/*" bench/peers/flink/java/*.java
	@touch $@

.tools/flink: bench/peers/flink/pom.xml
	mvn -q -f $< dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$(CURDIR)/$@
	touch $@

lambda: ## package a job for AWS Lambda: make lambda JOB=./examples/flights ARCH=arm64; without JOB: for job files, as in FILES=orders.yaml
	@$(GO) run ./lambda/package $(if $(ARCH),-arch $(ARCH)) -files "$(FILES)" $(JOB)

FUNCTION = http://127.0.0.1:9001/2015-03-31/functions/function/invocations

lambda-local: $(or $(SABOT_RIE),.tools/aws-lambda-rie) ## run a job as a function on this machine: make lambda-local JOB=./examples/flights
	@$(GO) build -o bin/lambda/bootstrap $(or $(JOB),./lambda/bootstrap)
	@echo "Take a turn with: curl -d '{}' $(FUNCTION)"
	@$< --runtime-interface-emulator-address 127.0.0.1:9001 --runtime-api-address 127.0.0.1:9002 bin/lambda/bootstrap

cluster: ## run a job with two coordinators and three workers on this machine, on a folder or with STORE=minio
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

MINIO_VERSION = v0.0.0-20260212201848-7aac2a2c5b7c

minio: .tools/minio ## build the MinIO server for tests and make cluster (about three minutes)

# conda-forge's latest version ignores conditions on writes.
.tools/minio:
	GOBIN=$(CURDIR)/.tools GOFLAGS=-mod=mod $(GO) install github.com/minio/minio@$(MINIO_VERSION)

VERSITYGW_VERSION = v1.8.0
AZURITE_VERSION = 3.35.0

versitygw: .tools/versitygw ## build the versitygw server for tests

.tools/versitygw:
	GOBIN=$(CURDIR)/.tools GOFLAGS=-mod=mod $(GO) install github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW_VERSION)

azurite: .tools/azurite/node_modules/.bin/azurite-blob ## install the Azurite emulator for tests; needs Node and npm

.tools/azurite/node_modules/.bin/azurite-blob:
	mkdir -p .tools/azurite
	npm install --silent --no-audit --no-fund --ignore-scripts --prefix .tools/azurite azurite@$(AZURITE_VERSION)

kafka: .tools/kafka ## fetch Apache Kafka for tests; needs Java 17 and Maven

.tools/kafka: internal/testutil/servertest/kafka.pom.xml
	@.ci/need maven mvn
	mvn -q -f internal/testutil/servertest/kafka.pom.xml dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/.tools/kafka \
		-DincludeScope=runtime
	touch .tools/kafka

iceberg-catalog: .tools/iceberg-catalog ## fetch Apache Iceberg's REST catalog and reader for tests; needs Java 17 and Maven

.tools/iceberg-catalog: internal/testutil/servertest/iceberg.pom.xml
	@.ci/need maven mvn
	mvn -q -f $< dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$(CURDIR)/$@
	touch $@

KINESIS_VERSION = 0.6.2

kinesis: .tools/kinesis/node_modules/kinesis-local ## install the kinesis-mock server for tests; needs Node and npm

.tools/kinesis/node_modules/kinesis-local:
	mkdir -p .tools/kinesis
	npm install --silent --no-audit --no-fund --ignore-scripts --prefix .tools/kinesis kinesis-local@$(KINESIS_VERSION)

TOFU_VERSION = 1.11.5
MOTO_VERSION = 5.2.7

terraform: .tools/tofu ## install OpenTofu for the tests of the Terraform modules; needs micromamba

.tools/tofu:
	@mkdir -p .tools
	@if command -v micromamba >/dev/null && \
		micromamba create -y -q -p $(CURDIR)/.tools/conda/tofu -c conda-forge opentofu=$(TOFU_VERSION); then \
		ln -s conda/tofu/bin/tofu .tools/tofu; \
	else \
		echo "Install OpenTofu (https://opentofu.org/docs/intro/install) or Terraform: tests find it in PATH." >&2; exit 1; \
	fi

PROVIDERS = terraform-provider-aws=6.46.0 terraform-provider-helm=3.1.2

providers: .tools/conda/providers/plugins ## install Terraform's AWS and Helm providers for tests (1.4 GB); needs micromamba

.tools/conda/providers/plugins:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/providers -c conda-forge $(PROVIDERS)

kubernetes: .tools/conda/kubernetes/bin/kube-apiserver ## install a Kubernetes control plane for tests; needs micromamba

.tools/conda/kubernetes/bin/kube-apiserver:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/kubernetes -c conda-forge kubernetes-server=1.34.3 etcd=3.4.16

moto: .tools/moto/bin/moto_server ## install moto, which imitates AWS, for tests; needs Python

.tools/moto/bin/moto_server:
	python3 -m venv --system-site-packages .tools/moto
	.tools/moto/bin/pip install -q --disable-pip-version-check 'moto[server]==$(MOTO_VERSION)'

recipes: .tools/recipes/installed .tools/conda/mongodb/bin/mongod ## install what the Python connectors in examples need, for tests; needs Python and micromamba

.tools/recipes/installed: examples/connectors/testdata/requirements.txt
	python3 -m venv $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check -r $<
	@touch $@

.tools/conda/mongodb/bin/mongod:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/mongodb -c conda-forge mongodb=8

sql-clients: .tools/clients/installed .tools/node-postgres/node_modules/pg ## install clients for the tests of the SQL server; needs Python and npm
sql-clients: .tools/dbt/installed .tools/superset/installed

# dbt and Superset each need their own versions of common libraries.
.tools/clients/installed .tools/dbt/installed .tools/superset/installed: .tools/%/installed: internal/sql/server/testdata/tools/%.txt
	python3 -m venv $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check -r $<
	@touch $@

.tools/node-postgres/node_modules/pg:
	mkdir -p .tools/node-postgres
	npm install --silent --no-audit --no-fund --ignore-scripts --prefix .tools/node-postgres pg@8.23.1

jdbc: .tools/postgresql.jar ## install the JDBC driver of Postgres, for the tests of the SQL server; needs Maven

.tools/postgresql.jar:
	mvn -q dependency:copy -Dartifact=org.postgresql:postgresql:42.7.4 -DoutputDirectory=.tools -Dmdep.stripVersion

python-packages: .tools/python-packages/requirements ## download pyarrow and pytest, for the tests of the wheel; needs Python

python-tools: .tools/python-packages/requirements-full ## download Jupyter's kernel, mypy and twine, for the same tests

# The tests install these into a new environment, without a network.
.tools/python-packages/%: python/tests/%.txt
	python3 -m venv $(@D)/venv
	$(@D)/venv/bin/pip download -q --disable-pip-version-check --only-binary :all: -d $(@D) -r $<
	@touch $@

DUCKDB_VERSION = 1.5.1

duckdb: .tools/duckdb ## install DuckDB, which computes the expected answers of random queries, for tests; needs micromamba

.tools/duckdb:
	@mkdir -p .tools
	@if command -v micromamba >/dev/null && \
		micromamba create -y -q -p $(CURDIR)/.tools/conda/duckdb -c conda-forge duckdb-cli=$(DUCKDB_VERSION); then \
		ln -s conda/duckdb/bin/duckdb .tools/duckdb; \
	else \
		echo "Install DuckDB (https://duckdb.org/docs/installation): tests find it in PATH." >&2; exit 1; \
	fi

iceberg-readers: .tools/iceberg/installed ## install pyiceberg and DuckDB, which read Iceberg tables in tests; needs Python

# DuckDB checks the signatures of its extensions.
.tools/iceberg/installed:
	python3 -m venv .tools/iceberg
	.tools/iceberg/bin/pip install -q --disable-pip-version-check 'pyiceberg[pyarrow,glue]==0.12.0' duckdb==1.5.5 \
		duckdb-extension-iceberg==1.5.5 duckdb-extension-avro==1.5.5
	@touch $@

iceberg-writers: .tools/iceberg-writers/installed ## install Spark, DuckDB and pyiceberg, which write Iceberg tables in tests; needs Python, Java 17 and Maven

.tools/iceberg-writers/installed:
	@.ci/need maven mvn
	python3 -m venv $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check 'pyiceberg[pyarrow,pyiceberg-core]==0.12.0' pyspark==3.5.10 duckdb==1.5.5 \
		duckdb-extension-iceberg==1.5.5 duckdb-extension-avro==1.5.5 duckdb-extension-httpfs==1.5.5
	mvn -q dependency:copy -Dartifact=org.apache.iceberg:iceberg-spark-runtime-3.5_2.12:1.12.0 -DoutputDirectory=$(CURDIR)/$(@D)
	@touch $@

TPCHGEN_VERSION = 4.0.0
TPCH_DUCKDB = $(or $(SABOT_DUCKDB),.tools/duckdb)

tpch: .tools/tpch/queries.json ## install the data generator and the queries of TPC-H, for tests; needs Python

# The queries come from DuckDB's extension, whose signature DuckDB checks. Its version must be DuckDB's.
.tools/tpch/queries.json: | $(TPCH_DUCKDB)
	python3 -m venv .tools/tpch
	.tools/tpch/bin/pip install -q --disable-pip-version-check --no-deps \
		tpchgen-cli==$(TPCHGEN_VERSION) duckdb-extension-tpch==$(DUCKDB_VERSION)
	$(TPCH_DUCKDB) -bail -json -c "LOAD '$$(find $(CURDIR)/.tools/tpch -name tpch.duckdb_extension)'; FROM tpch_queries()" >$@.tmp
	mv $@.tmp $@

RIE_VERSION = v0.0.0-20261030222936-bef5c4ba774d

rie: .tools/aws-lambda-rie ## build AWS's emulator of Lambda, the Runtime Interface Emulator

.tools/aws-lambda-rie:
	GOBIN=$(CURDIR)/.tools GOFLAGS=-mod=mod $(GO) install github.com/aws/aws-lambda-runtime-interface-emulator/cmd/aws-lambda-rie@$(RIE_VERSION)

page-libraries: ## bundle the libraries of the web page into internal/web/assets/vendor; needs npm
	cd internal/web/bundle && npm ci --ignore-scripts --no-audit --no-fund && node build.js && rm -r node_modules

proto: ## generate Go code from the .proto files; needs protoc, protoc-gen-go and protoc-gen-go-grpc
	protoc --go_out=. --go_opt=module=github.com/sabot-stream/sabot checkpoint/pb/checkpoint.proto
	protoc -I . --go_out=. --go_opt=module=github.com/sabot-stream/sabot --go-grpc_out=. \
		--go-grpc_opt=module=github.com/sabot-stream/sabot internal/control/pb/control.proto

clean: ## remove the binaries, and the state and output of make run and make cluster
	rm -rf .sabot .cluster out bin
