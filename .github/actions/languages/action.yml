name: languages
description: Installs Python, Java, Node.js and micromamba, with which make installs the tools for tests.
runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6
      with:
        # The tests run on 3.15. Some of their tools need the version in .python-version.
        python-version: |
          3.15
          3.14
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
