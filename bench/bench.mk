# The benchmarks, which README.md in this folder describes. The Makefile includes this file.

.PHONY: bench bench-compare bench-pebble bench-dbsp bench-python bench-flink bench-report bench-page bench-programs
.PHONY: bytewax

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

bench-dbsp: bin/bench-dbsp build duckdb ## compare with Feldera's DBSP: make bench-dbsp ARGS="--only top"; needs Rust 1.95
	bin/sabot-bench dbsp --duckdb .tools/duckdb $(ARGS)

bench-python: bytewax build ## compare a process function in Python with Bytewax; needs Linux and micromamba
	.tools/bytewax/bin/python bench/peers/python/compare.py bin/sabot $(ARGS)

# Bytewax has no wheels for a later Python than 3.12.
bytewax: python3.12
	$(TOOL) bytewax 'from_pip .tools/conda/python3.12/bin/python bytewax==0.21.1'

bench-flink: bin/flink build ## compare with Apache Flink: make bench-flink QUERIES=q4,q19 EVENTS=5M; needs Java 25 and Maven
	$(GO) run ./bench/peers/flink $(if $(QUERIES),-queries $(QUERIES)) $(if $(EVENTS),-events $(EVENTS)) $(ARGS)

bench-report: bench-programs ## measure the figures of docs/PERFORMANCE.md (an hour): make bench-report ONLY=flink,tpch
	$(GO) run ./bench/cmd/report measure -only "$(ONLY)" $(ARGS)
	$(GO) run ./bench/cmd/report draw

bench-page: ## update the tables and charts of docs/PERFORMANCE.md from bench/results.jsonl
	$(GO) run ./bench/cmd/report draw

bench-programs: bin/flink bin/bench-dbsp duckdb tpch minio ## build and install what bench-report runs
	$(GO) build -o bin/ ./cmd/sabot ./bench/cmd/sabot-bench
	$(GO) build -o bin/bench-flink ./bench/peers/flink
	$(GO) test -vet=off -c -o bin/bench-fanout ./test/engine/fanout
	cd bench/peers/pebble && $(GO) build -o ../../../bin/bench-pebble .

# The first build takes about 20 minutes of CPU time.
CARGO_TARGET_DIR ?= $(CURDIR)/.tools/dbsp
bin/bench-dbsp: bench/peers/dbsp/Cargo.toml bench/peers/dbsp/Cargo.lock bench/peers/dbsp/src/main.rs
	cargo build --release --locked --manifest-path $< --target-dir $(CARGO_TARGET_DIR)
	mkdir -p bin && cp $(CARGO_TARGET_DIR)/release/bench-dbsp $@

bin/flink: .tools/flink $(wildcard bench/peers/flink/java/*.java)
	@javac -nowarn -d $@ -cp ".tools/flink/*" bench/peers/flink/java/*.java
	@touch $@

.tools/flink: bench/peers/flink/pom.xml
	rm -rf $@
	mvn -q -f $< dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$(CURDIR)/$@
	touch $@
