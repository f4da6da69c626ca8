# Runs .ci/run and govulncheck on every push and pull request.
name: ci
on:
  push:
  pull_request:
permissions:
  contents: read
# A new commit of a pull request supersedes the run for the one before. Each push keeps its own run.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          check-latest: true
          cache-dependency-path: "**/go.sum"
      # .ci/run installs MinIO, Kafka, DuckDB and the Python packages with these tools.
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 17
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - uses: mamba-org/setup-micromamba@v2
      # It cannot install these itself, because it does not run as root. Tests compare answers with
      # those of Postgres 15, and Ubuntu has a later version.
      - name: install Postgres, MariaDB and Maven
        run: |
          sudo apt-get update -qq
          sudo apt-get install -qq -y --no-install-recommends postgresql-common mariadb-server maven
          sudo /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
          sudo apt-get install -qq -y --no-install-recommends postgresql-15 pgbouncer
      - run: .ci/run
        env:
          SABOT_POSTGRES: /usr/lib/postgresql/15/bin
  vulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x
          check-latest: true
      - run: make vulncheck
