# The checks and the tiers of tests, which CONTRIBUTING.md describes. The Makefile includes this file.

.PHONY: test check lint test-work test-race test-integration test-suite test-full flakes flakes-changed fuzz

# make lint runs vet. The slowest packages are listed first, so that they start first. Many tests mostly wait, so
# we run more of them at once than there are cores. .ci/run replaces GO_TEST with gotestsum.
GO_TEST = $(GO) test
TEST = $(GO_TEST) -vet=off
OVERLAP = -p $(JOBS) -parallel $(JOBS)
CORES = $(shell getconf _NPROCESSORS_ONLN)
JOBS = $(shell expr $(CORES) + 2)
SLOWEST = ./test/sql/jobs ./test/engine/clusters
SLOWEST_INTEGRATION = ./test/sql/jobs ./test/systems ./cmd/sabot ./connectors/mysql ./connectors/postgres \
	./test/systems/mirrors ./test/programs
SLOWEST_RACE = ./objstate ./objstate/segment
SELECT = $(GO) run ./internal/testutil/selecttests

# These targets keep the files of tests in memory if possible. The go command keeps its own, which are large, on disk.
IN_MEMORY = check test test-work test-race test-integration test-suite test-full
$(IN_MEMORY): export GOTMPDIR := $(or $(GOTMPDIR),$(TMPDIR),/tmp)
$(IN_MEMORY): export TMPDIR := $(shell .ci/tmpdir)

test: ## run the unit tier, which needs only Go
	@$(ANNOUNCE) ./examples/delays
	@packages=$$($(SELECT) unit) && SABOT_TIER=unit $(TEST) $(OVERLAP) $(SLOWEST) $$packages
	@echo "That was the engine, SQL, the SQL server and client views, over files. CONTRIBUTING.md describes the other tiers."

# Each tier needs its own flags. With equal flags, Go's cache would keep the results of only the tier that ran last.
INTEGRATION = SABOT_TIER=integration $(TEST) $(OVERLAP) -timeout 70m

# The rules for the repository, and the promises of an upgrade, can be broken from any package.
ALWAYS_CHECKED = ./test/upgrade ./test/repo

check: SINCE = $(shell git merge-base HEAD @{upstream} 2>/dev/null || echo HEAD~1)
check: lint test test-work integration-tools ## run lint, the unit tier, and the server tests of what has changed: make check SINCE=main
	@touched=$$($(SELECT) touched $(SINCE)) && $(INTEGRATION) $$touched $(ALWAYS_CHECKED) && \
		echo "Changed since $(SINCE): $${touched:-no package}."
	@echo "That omitted the race detector, the module deploy, and the server tests of all other packages."
	@echo "To run some of them: make test-suite SUITE=NAME, with one of: $(SUITES). To run all: .ci/run"

STATICCHECK = $(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2

lint: lint-tools ## run the linters of all languages, and check the types of Python
	@test -z "$$(gofmt -l *.go */)" || { echo "run make fmt to format these files:"; gofmt -l *.go */; exit 1; }
	.ci/lint
	$(GO) run ./internal/testutil/stylecheck .
	$(GO) vet ./...
	cd deploy && $(GO) vet ./...
	cd test/web/page && $(GO) vet ./...
	$(STATICCHECK) ./...
	cd deploy && $(STATICCHECK) ./...
	cd test/web/page && $(STATICCHECK) ./...

test-work: ## compare the work of fixed jobs with its recorded counts; ARGS=-update records them
	SABOT_TIER=full $(TEST) ./test/engine/work $(ARGS)

RACE_PACKAGES = ^\./(objstate|objstore|internal/(storage|coord|control|worker|node))(/|$$)

test-race: ## run the unit tests of the most concurrent packages with the race detector; needs a C compiler
	@packages=$$($(SELECT) unit | tr ' ' '\n' | grep -E '$(RACE_PACKAGES)') && \
		SABOT_TIER=unit CGO_ENABLED=1 $(TEST) -race $(OVERLAP) -timeout 30m $(SLOWEST_RACE) $$packages

# With UNIT_EVENTS, the output of go test -json for the unit tier, it omits the packages that have nothing more to run.
test-integration: integration-tools ## run the unit and integration tiers; installs the servers that they need
	@packages=$(if $(UNIT_EVENTS),$$($(SELECT) remaining $(UNIT_EVENTS)),./...) && \
		$(INTEGRATION) $(SLOWEST_INTEGRATION) $$packages
	cd deploy && $(GO) test -vet=off ./monitoring ./wheel

SUITES = postgres mysql kafka iceberg programs upgrade
SUITE_postgres = ./connectors/postgres/... ./test/systems/...
SUITE_mysql = ./connectors/mysql/...
SUITE_kafka = ./connectors/kafka/...
SUITE_iceberg = ./connectors/iceberg/...
SUITE_programs = ./cmd/... ./test/programs ./test/docs/...
SUITE_upgrade = ./test/upgrade/...

test-suite: integration-tools ## run a part of the integration tier: make test-suite SUITE=mysql
	$(INTEGRATION) $(or $(SUITE_$(SUITE)),$(error SUITE must be one of: $(SUITES)))

PARTS = checks engine databases systems deploy race alone

test-full: ## run all tiers in parts, except those that have passed on this tree: make test-full PARTS="engine race"; needs root
	@MAKE="$(MAKE)" .ci/parts $(PARTS)

.PHONY: full-checks full-engine full-databases full-systems full-deploy full-race full-alone
.PHONY: full-current-databases full-postgres18 full-deploy-tests full-deploy-module full-page full-alerts

# The part engine has every package that no other part names. The tests that need an idle machine are a part of their own.
FULL_DATABASES = ./test/systems/mirrors ./connectors/postgres/... ./connectors/mysql/...
FULL_SYSTEMS = ./test/programs ./test/systems ./cmd/... ./test/docs/... ./test/upgrade/...
FULL_DEPLOY = ./terraform/... ./bench/... ./lambda/... ./localstack/...
FULL = alone=$$($(SELECT) alone) && SABOT_TIER=full $(TEST) $(OVERLAP) -timeout 2h -skip "$${alone\#*-run=}"

full-checks: lint docs page-libraries
	git diff --exit-code --stat internal/web/assets/vendor
	cd bench/peers/pebble && $(GO) vet .

full-engine: full-tools
	@others=$$($(GO) list $(FULL_DATABASES) $(FULL_SYSTEMS) $(FULL_DEPLOY)) && all=$$($(GO) list ./...) && \
		$(FULL) ./test/sql/jobs ./internal/startup $$(echo "$$all" | grep -vxF "$$others")

full-databases: full-tools
	@$(MAKE) -k -j2 full-current-databases full-postgres18

full-current-databases:
	@$(FULL) $(FULL_DATABASES)

full-postgres18:
	SABOT_TIER=full SABOT_POSTGRES=$(POSTGRES18) $(TEST) -timeout 2h ./connectors/postgres

full-systems: full-tools
	@$(FULL) $(FULL_SYSTEMS)

full-deploy: full-tools
	@$(MAKE) -k -j2 full-deploy-tests full-deploy-module full-page full-alerts

full-deploy-tests:
	@$(FULL) $(FULL_DEPLOY)

full-deploy-module:
	cd deploy && SABOT_TIER=full PATH="$$PATH:$(CURDIR)/.tools/conda/helm/bin" $(TEST) -timeout 40m ./...

full-page:
	cd test/web/page && SABOT_TIER=full $(TEST) -timeout 40m ./...

full-alerts:
	promtool test rules deploy/monitoring/alerts_test.yaml

full-race:
	SABOT_TIER=unit CGO_ENABLED=1 $(TEST) -race -short -timeout 1h ./...

full-alone: full-tools
	@alone=$$($(SELECT) alone) && SABOT_TIER=full $(TEST) -p 1 -parallel 1 -timeout 1h $$alone

LOAD = $(CORES)

flakes: ## repeat unit tests, shuffled and under load: make flakes ONLY=./objstore/... LOAD=8
	@packages=$$($(SELECT) unit) && SABOT_TIER=unit GO="$(GO)" .ci/flakes $(LOAD) 20 $(OVERLAP) $(or $(ONLY),$(SLOWEST) $$packages)

flakes-changed: SINCE = $(shell git rev-list -1 --first-parent --before='2 days ago' HEAD)
flakes-changed: integration-tools ## repeat recently changed tests five times as often, with their servers: make flakes-changed SINCE=main
	@tests=$$($(SELECT) changed $(SINCE)) && if [ -z "$$tests" ]; then echo "No test has changed since $(SINCE)."; \
		else SABOT_TIER=integration GO="$(GO)" .ci/flakes $(LOAD) 100 $(OVERLAP) $$tests; fi

FUZZTIME = 10s

fuzz: ## run each fuzz target beyond its seeds: make fuzz FUZZTIME=1m
	.ci/fuzz $(FUZZTIME)
