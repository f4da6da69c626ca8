# Installs the servers and tools that tests and linters need. The Makefile includes this file. Most are installed by
# .ci/tool, once for all clones, and get a link in .tools.

.PHONY: lint-tools integration-tools full-tools gotestsum python-linters biome shellcheck
.PHONY: postgres postgres18 mysql mariadb helm minio versitygw azurite kafka iceberg-catalog kinesis terraform providers
.PHONY: kubernetes awscli moto recipes sql-clients jdbc python python3.12 python-packages python-tools duckdb
.PHONY: iceberg-readers iceberg-writers tpch rie uv mkdocs released

TOOL = @GO="$(GO)" .ci/tool

# The wheel and the runner are tested on the latest Python. pyiceberg, connectorx and dbt do not support it yet, so their
# environments use the version in .python-version.
PYTHON = python3.15
OLDER_PYTHON = python$(shell cat .python-version)

TERRAFORM_IN_PATH = $(or $(SABOT_TERRAFORM),$(shell command -v tofu || command -v terraform))

# A tool that a variable names is not installed again.
lint-tools: python-linters biome shellcheck $(if $(TERRAFORM_IN_PATH),,terraform)

integration-tools: postgres $(if $(SABOT_MINIO),,minio) $(if $(SABOT_KAFKA),,kafka)
integration-tools: $(if $(SABOT_DUCKDB)$(shell command -v duckdb),,duckdb) $(if $(SABOT_TPCH),,tpch)
integration-tools: $(if $(SABOT_ICEBERG_READERS),,iceberg-readers) $(if $(SABOT_POSTGRES18),,postgres18)
integration-tools: $(if $(SABOT_MYSQL),,mysql) $(if $(SABOT_MARIADB),,mariadb)
integration-tools: python python-packages released lint-tools
	@.ci/need curl curl

full-tools: integration-tools helm python-tools recipes awscli $(if $(SABOT_VERSITYGW),,versitygw) $(if $(SABOT_AZURITE),,azurite)
full-tools: $(if $(SABOT_KINESIS),,kinesis) $(if $(SABOT_MOTO),,moto) $(if $(SABOT_RIE),,rie) $(if $(SABOT_UV),,uv)
full-tools: $(if $(SABOT_SQL_CLIENTS),,sql-clients) $(if $(SABOT_JDBC),,jdbc)
full-tools: $(if $(SABOT_ICEBERG_CATALOG),,iceberg-catalog) $(if $(SABOT_ICEBERG_WRITERS),,iceberg-writers)
full-tools: $(if $(SABOT_PROVIDERS),,providers) $(if $(SABOT_KUBERNETES),,kubernetes)
full-tools: $(if $(TERRAFORM_IN_PATH),,terraform)
	@.ci/need chromium chromium chromium-browser google-chrome
	@.ci/need fish fish
	@.ci/need zsh zsh
	@.ci/need prometheus promtool
	@.ci/need rpm rpm
	@.ci/need runc runc
	@.ci/need protobuf-compiler protoc
	@test -f /usr/include/google/protobuf/timestamp.proto || .ci/need libprotobuf-dev timestamp.proto
	@.ci/need systemd systemd-analyze

# The commit whose buckets and documentation test/upgrade holds today's code to. Only a release may change it.
RELEASED = e299e9c6379c9a5054b3026622bd22b704127278

released: ## build the last release, for the tests of upgrades; needs the Git history
	$(TOOL) released 'mkdir "$$dir"; git archive $(RELEASED) | tar -x -C "$$dir"; $(GO) build -C "$$dir" -o bin/ ./cmd/sabot'

gotestsum:
	$(TOOL) gotestsum=gotestsum 'from_go gotest.tools/gotestsum@v1.13.0'

python-linters:
	$(TOOL) python-linters 'from_pip $(PYTHON) -r python/tests/requirements.txt -r python/tests/requirements-lint.txt'

biome:
	$(TOOL) biome=node_modules/.bin/biome 'from_npm @biomejs/biome@2.6.13'

shellcheck:
	$(TOOL) shellcheck=bin/shellcheck 'from_conda shellcheck=0.11.0'

postgres:
	@.ci/need postgresql initdb /usr/lib/postgresql/*/bin/initdb
	@.ci/need pgbouncer pgbouncer /usr/sbin/pgbouncer
	@test -f /usr/share/i18n/locales/en_US || .ci/need locales locale-gen

POSTGRES18 = $(or $(SABOT_POSTGRES18),$(CURDIR)/.tools/conda/postgres18/bin)

postgres18: ## install PostgreSQL 18 for tests; needs micromamba
	$(TOOL) conda/postgres18 'from_conda postgresql=18'

mysql: ## install MySQL 8.4 for tests; needs micromamba
	$(TOOL) conda/mysql 'from_conda mysql-server=8.4'

mariadb: ## install MariaDB for tests; needs root on Debian
	@.ci/need mariadb-server mariadbd /usr/sbin/mariadbd

helm:
	$(if $(shell command -v helm),,$(TOOL) conda/helm 'from_conda kubernetes-helm')

# conda-forge's latest version ignores conditions on writes.
minio: ## build the MinIO server for tests and make cluster (about three minutes)
	$(TOOL) minio=minio 'from_go github.com/minio/minio@v0.0.0-20260212201848-7aac2a2c5b7c'

versitygw: ## build the versitygw server for tests
	$(TOOL) versitygw=versitygw 'from_go github.com/versity/versitygw/cmd/versitygw@v1.8.0'

azurite: ## install the Azurite emulator for tests; needs Node and npm
	$(TOOL) azurite 'from_npm azurite@3.38.0'

kafka: ## fetch Apache Kafka for tests; needs Java 25 and Maven
	$(TOOL) kafka 'from_pom internal/testutil/servertest/kafka.pom.xml'

iceberg-catalog: ## fetch Apache Iceberg's REST catalog and reader for tests; needs Java 25 and Maven
	$(TOOL) iceberg-catalog 'from_pom internal/testutil/servertest/iceberg.pom.xml'

kinesis: ## install the kinesis-mock server for tests; needs Node and npm
	$(TOOL) kinesis 'from_npm kinesis-local@0.6.2'

terraform: ## install OpenTofu for the tests of the Terraform modules; needs micromamba
	$(TOOL) tofu=bin/tofu 'from_conda opentofu=1.11.5'

providers: ## install Terraform's AWS and Helm providers for tests (1.4 GB); needs micromamba
	$(TOOL) conda/providers 'from_conda terraform-provider-aws=6.46.0 terraform-provider-helm=3.1.2'

kubernetes: ## install a Kubernetes control plane for tests; needs micromamba
	$(TOOL) conda/kubernetes 'from_conda kubernetes-server=1.34.3 etcd=3.4.16'

awscli: ## install the AWS command line for tests; needs micromamba
	$(TOOL) conda/awscli 'from_conda awscli=2'

moto: ## install moto, which imitates AWS, for tests; needs Python
	$(TOOL) moto 'from_pip $(PYTHON) "moto[server]==5.2.7"'

recipes: ## install what the Python connectors in examples need, for tests; needs Python and micromamba
	$(TOOL) recipes 'from_pip $(PYTHON) -r examples/connectors/testdata/requirements.txt'
	$(TOOL) conda/mongodb 'from_conda mongodb=8'

CLIENTS = internal/sql/server/testdata/tools

# dbt and Superset each need their own versions of common libraries. Those of Superset have no wheels for a later
# Python than 3.12.
sql-clients: python3.12 ## install clients for the tests of the SQL server; needs Python, npm and micromamba
	$(TOOL) clients 'from_pip $(OLDER_PYTHON) -r $(CLIENTS)/clients.txt'
	$(TOOL) dbt 'from_pip $(OLDER_PYTHON) -r $(CLIENTS)/dbt.txt'
	$(TOOL) superset 'from_pip .tools/conda/python3.12/bin/python -r $(CLIENTS)/superset.txt'
	$(TOOL) node-postgres 'from_npm pg@8.23.1'

python3.12:
	$(TOOL) conda/python3.12 'from_conda python=3.12'

jdbc: ## install the JDBC driver of Postgres, for the tests of the SQL server; needs Maven
	$(TOOL) postgresql.jar=postgresql-42.7.15.jar 'from_maven org.postgresql:postgresql:42.7.15 "$$dir"'

# Tests find this interpreter first in their PATH.
python:
	$(TOOL) python 'from_pip $(PYTHON)'

# The tests install these into a new environment, without a network.
DOWNLOAD = $(PYTHON) -m pip download -q --disable-pip-version-check --only-binary :all: -d "$$dir" -r

python-packages: ## download pyarrow, cloudpickle and pytest, for the tests of the wheel; needs Python
	$(TOOL) python-packages '$(DOWNLOAD) python/tests/requirements.txt'

python-tools: ## download Jupyter's kernel, pandas, Polars and twine, for the same tests
	$(TOOL) python-tools '$(DOWNLOAD) python/tests/requirements-full.txt'

# The extension with the queries of TPC-H must have the same version, and there is none for DuckDB 2 yet.
DUCKDB_VERSION = 1.5.1

duckdb: ## install DuckDB, which computes the expected answers of random queries, for tests; needs micromamba
	$(TOOL) duckdb=bin/duckdb 'from_conda duckdb-cli=$(DUCKDB_VERSION)'

# DuckDB checks the signatures of its extensions. They must have DuckDB's version, and there are none for 2.0.1.
DUCKDB_FOR_ICEBERG = duckdb==2.0.0 duckdb-extension-iceberg==2.0.0 duckdb-extension-avro==2.0.0

iceberg-readers: ## install pyiceberg and DuckDB, which read Iceberg tables in tests; needs Python
	$(TOOL) iceberg 'from_pip $(OLDER_PYTHON) "pyiceberg[pyarrow,glue]==0.12.0" $(DUCKDB_FOR_ICEBERG)'

# Iceberg has no jar for a later Spark than 4.1. The Hadoop in that Spark fails on Java 25, so it is replaced.
ICEBERG_WRITERS = from_pip $(OLDER_PYTHON) "pyiceberg[pyarrow,pyiceberg-core]==0.12.0" pyspark==4.1.4 \
	$(DUCKDB_FOR_ICEBERG) duckdb-extension-httpfs==2.0.0; \
	from_maven org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0 "$$dir"; \
	jars=$$(echo "$$dir"/lib/python*/site-packages/pyspark/jars); \
	rm "$$jars"/hadoop-client-*.jar; \
	from_maven org.apache.hadoop:hadoop-client-api:3.5.0 "$$jars"; \
	from_maven org.apache.hadoop:hadoop-client-runtime:3.5.0 "$$jars"

iceberg-writers: ## install Spark, DuckDB and pyiceberg, which write Iceberg tables in tests; needs Python, Java 25 and Maven
	$(TOOL) iceberg-writers '$(ICEBERG_WRITERS)'

# The queries come from DuckDB's extension, whose signature DuckDB checks.
TPCH = from_pip $(PYTHON) --no-deps tpchgen-cli==4.0.0 duckdb-extension-tpch==$(DUCKDB_VERSION); \
	$(or $(SABOT_DUCKDB),.tools/duckdb) -bail -json >"$$dir/queries.json" \
	-c "LOAD \"$$(find "$$dir" -name tpch.duckdb_extension)\"; FROM tpch_queries()"

tpch: $(if $(SABOT_DUCKDB),,duckdb) ## install the data generator and the queries of TPC-H, for tests; needs Python
	$(TOOL) tpch '$(TPCH)'

rie: ## build AWS's emulator of Lambda, the Runtime Interface Emulator
	$(TOOL) aws-lambda-rie=aws-lambda-rie \
		'from_go github.com/aws/aws-lambda-runtime-interface-emulator/cmd/aws-lambda-rie@v0.0.0-20261030222936-bef5c4ba774d'

uv: ## install uv, which installs a job's requirements into its image; needs Python
	$(TOOL) uv 'from_pip python3 uv==0.14.1'

mkdocs:
	$(TOOL) mkdocs 'from_pip $(PYTHON) -r docs/.site/requirements.txt'
