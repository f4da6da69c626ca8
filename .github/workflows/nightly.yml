# Runs the full test tier, the fuzzers, long random tests and govulncheck, and looks for flaky tests: every night, on
# request, and before a release.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
jobs:
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part: [checks, engine, databases, systems, deploy, race, alone]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: ./.github/actions/languages
      # Root is needed to install packages and to run a container.
      - run: sudo git config --global --add safe.directory "$PWD"
      - run: sudo env "PATH=$PATH" make test-full PARTS=${{ matrix.part }}
  fuzz:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make fuzz
  # The random tests that are too slow to run at these sizes in the full tier.
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        test:
          - ./test/systems -run RandomEdits -edits 200
          - ./test/systems -run CatchingUp -catch-up-trials 6
          - ./test/programs -run ClientViewsUnderKills -client-statements 75
          - ./test/systems/mirrors -run AmongNeighbors -neighbor-rounds 67
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # to build the last release
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: ./.github/actions/languages
      - run: sudo git config --global --add safe.directory "$PWD"
      - run: sudo env "PATH=$PATH" make integration-tools rie
      - run: sudo env "PATH=$PATH" SABOT_TIER=full go test ${{ matrix.test }} -timeout 3h
  flakes:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: make flakes
  flakes-changed:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # to find the tests that have changed, and to build the last release
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: ./.github/actions/servers
      - run: make flakes-changed
  vulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make vulncheck
