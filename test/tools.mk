# Installs the servers and tools that tests need, mostly into .tools. The Makefile includes this file.
#
# .python-version names Python 3.14, because pyiceberg and connectorx have no wheels for 3.15 yet.

.PHONY: integration-tools full-tools postgres postgres18 mysql mariadb helm minio versitygw azurite kafka
.PHONY: iceberg-catalog kinesis terraform providers kubernetes awscli moto recipes sql-clients jdbc python-packages
.PHONY: python-tools duckdb iceberg-readers iceberg-writers tpch rie uv

# A tool that a variable names is not installed again.
integration-tools: postgres $(if $(SABOT_MINIO),,minio) $(if $(SABOT_KAFKA),,kafka)
integration-tools: $(if $(SABOT_DUCKDB)$(shell command -v duckdb),,duckdb) $(if $(SABOT_TPCH),,tpch)
integration-tools: $(if $(SABOT_ICEBERG_READERS),,iceberg-readers) $(if $(SABOT_POSTGRES18),,postgres18)
integration-tools: $(if $(SABOT_MYSQL),,mysql) $(if $(SABOT_MARIADB),,mariadb)
integration-tools: python-packages
	@.ci/need curl curl

full-tools: integration-tools helm python-tools recipes awscli $(if $(SABOT_VERSITYGW),,versitygw) $(if $(SABOT_AZURITE),,azurite)
full-tools: $(if $(SABOT_KINESIS),,kinesis) $(if $(SABOT_MOTO),,moto) $(if $(SABOT_RIE),,rie) $(if $(SABOT_UV),,uv)
full-tools: $(if $(SABOT_SQL_CLIENTS),,sql-clients) $(if $(SABOT_JDBC),,jdbc)
full-tools: $(if $(SABOT_ICEBERG_CATALOG),,iceberg-catalog) $(if $(SABOT_ICEBERG_WRITERS),,iceberg-writers)
full-tools: $(if $(SABOT_PROVIDERS),,providers) $(if $(SABOT_KUBERNETES),,kubernetes)
full-tools: $(if $(SABOT_TERRAFORM)$(shell command -v tofu || command -v terraform),,terraform)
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

MINIO_VERSION = v0.0.0-20260212201848-7aac2a2c5b7c

minio: .tools/minio ## build the MinIO server for tests and make cluster (about three minutes)

# conda-forge's latest version ignores conditions on writes.
.tools/minio:
	GOBIN=$(CURDIR)/.tools GOFLAGS=-mod=mod $(GO) install github.com/minio/minio@$(MINIO_VERSION)

VERSITYGW_VERSION = v1.8.0
AZURITE_VERSION = 3.38.0

versitygw: .tools/versitygw ## build the versitygw server for tests

.tools/versitygw:
	GOBIN=$(CURDIR)/.tools GOFLAGS=-mod=mod $(GO) install github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW_VERSION)

azurite: .tools/azurite/node_modules/.bin/azurite-blob ## install the Azurite emulator for tests; needs Node and npm

.tools/azurite/node_modules/.bin/azurite-blob:
	mkdir -p .tools/azurite
	npm install --silent --no-audit --no-fund --ignore-scripts --prefix .tools/azurite azurite@$(AZURITE_VERSION)

kafka: .tools/kafka ## fetch Apache Kafka for tests; needs Java 25 and Maven

.tools/kafka: internal/testutil/servertest/kafka.pom.xml
	@.ci/need maven mvn
	rm -rf $@
	mvn -q -f internal/testutil/servertest/kafka.pom.xml dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/.tools/kafka \
		-DincludeScope=runtime
	touch .tools/kafka

iceberg-catalog: .tools/iceberg-catalog ## fetch Apache Iceberg's REST catalog and reader for tests; needs Java 25 and Maven

.tools/iceberg-catalog: internal/testutil/servertest/iceberg.pom.xml
	@.ci/need maven mvn
	rm -rf $@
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

awscli: .tools/conda/awscli/bin/aws ## install the AWS command line for tests; needs micromamba

.tools/conda/awscli/bin/aws:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/awscli -c conda-forge awscli=2

moto: .tools/moto/bin/moto_server ## install moto, which imitates AWS, for tests; needs Python

.tools/moto/bin/moto_server:
	python3 -m venv --system-site-packages .tools/moto
	.tools/moto/bin/pip install -q --disable-pip-version-check 'moto[server]==$(MOTO_VERSION)'

recipes: .tools/recipes/installed .tools/conda/mongodb/bin/mongod ## install what the Python connectors in examples need, for tests; needs Python and micromamba

.tools/recipes/installed: examples/connectors/testdata/requirements.txt
	python3 -m venv --clear $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check -r $<
	@touch $@

.tools/conda/mongodb/bin/mongod:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/mongodb -c conda-forge mongodb=8

sql-clients: .tools/clients/installed .tools/node-postgres/node_modules/pg ## install clients for the tests of the SQL server; needs Python, npm and micromamba
sql-clients: .tools/dbt/installed .tools/superset/installed

# dbt and Superset each need their own versions of common libraries.
.tools/clients/installed .tools/dbt/installed .tools/superset/installed: .tools/%/installed: internal/sql/server/testdata/tools/%.txt
	$(CLIENT_PYTHON) -m venv --clear $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check -r $<
	@touch $@

CLIENT_PYTHON = python3

# Superset requires versions of pandas and NumPy that have no wheels for a later Python than 3.12.
.tools/superset/installed: CLIENT_PYTHON = .tools/conda/python3.12/bin/python
.tools/superset/installed: | .tools/conda/python3.12/bin/python

.tools/conda/python3.12/bin/python:
	micromamba create -y -q -p $(CURDIR)/.tools/conda/python3.12 -c conda-forge python=3.12

.tools/node-postgres/node_modules/pg:
	mkdir -p .tools/node-postgres
	npm install --silent --no-audit --no-fund --ignore-scripts --prefix .tools/node-postgres pg@8.23.1

jdbc: .tools/postgresql.jar ## install the JDBC driver of Postgres, for the tests of the SQL server; needs Maven

.tools/postgresql.jar:
	mvn -q dependency:copy -Dartifact=org.postgresql:postgresql:42.7.15 -DoutputDirectory=.tools -Dmdep.stripVersion

python-packages: .tools/python-packages/requirements ## download pyarrow, cloudpickle and pytest, for the tests of the wheel; needs Python

python-tools: .tools/python-packages/requirements-full ## download Jupyter's kernel, pandas, Polars, mypy and twine, for the same tests

# The tests install these into a new environment, without a network. The wheels fit only the interpreter that
# has downloaded them, so the tests create their environment with the one in venv.
.tools/python-packages/%: python/tests/%.txt
	python3 -m venv --clear $(@D)/venv
	$(@D)/venv/bin/pip download -q --disable-pip-version-check --only-binary :all: -d $(@D) -r $<
	@touch $@

# The extension with the queries of TPC-H must have the same version, and there is none for DuckDB 2 yet.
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

# DuckDB checks the signatures of its extensions. They must have DuckDB's version, and there are none for 2.0.1.
.tools/iceberg/installed:
	python3 -m venv .tools/iceberg
	.tools/iceberg/bin/pip install -q --disable-pip-version-check 'pyiceberg[pyarrow,glue]==0.12.0' duckdb==2.0.0 \
		duckdb-extension-iceberg==2.0.0 duckdb-extension-avro==2.0.0
	@touch $@

iceberg-writers: .tools/iceberg-writers/installed ## install Spark, DuckDB and pyiceberg, which write Iceberg tables in tests; needs Python, Java 25 and Maven

HADOOP_VERSION = 3.5.0

# Iceberg has no jar for a later Spark than 4.1. The Hadoop in that Spark fails on Java 25, so it is replaced.
.tools/iceberg-writers/installed:
	@.ci/need maven mvn
	python3 -m venv --clear $(@D)
	$(@D)/bin/pip install -q --disable-pip-version-check 'pyiceberg[pyarrow,pyiceberg-core]==0.12.0' pyspark==4.1.4 duckdb==2.0.0 \
		duckdb-extension-iceberg==2.0.0 duckdb-extension-avro==2.0.0 duckdb-extension-httpfs==2.0.0
	mvn -q dependency:copy -Dartifact=org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0 -DoutputDirectory=$(CURDIR)/$(@D)
	jars=$$(echo $(CURDIR)/$(@D)/lib/python*/site-packages/pyspark/jars) && rm "$$jars"/hadoop-client-*.jar && \
		for part in api runtime; do \
			mvn -q dependency:copy -Dartifact=org.apache.hadoop:hadoop-client-$$part:$(HADOOP_VERSION) \
				-DoutputDirectory="$$jars" || exit; \
		done
	@touch $@

TPCHGEN_VERSION = 4.0.0
TPCH_DUCKDB = $(or $(SABOT_DUCKDB),.tools/duckdb)

tpch: .tools/tpch/queries.json ## install the data generator and the queries of TPC-H, for tests; needs Python

# The queries come from DuckDB's extension, whose signature DuckDB checks.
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

UV_VERSION = 0.14.1

uv: .tools/uv/bin/uv ## install uv, which installs a job's requirements into its image; needs Python

.tools/uv/bin/uv:
	python3 -m venv .tools/uv
	.tools/uv/bin/pip install -q --disable-pip-version-check uv==$(UV_VERSION)

.tools/mkdocs/installed: docs/.site/requirements.txt
	python3 -m venv --clear .tools/mkdocs
	.tools/mkdocs/bin/pip install -q --disable-pip-version-check -r $<
	@touch $@
