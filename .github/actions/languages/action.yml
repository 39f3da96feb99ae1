# GitHub's runners have older versions than the project requires.
name: languages
description: Installs the versions of Node.js, Python, Go and Java that trilog is tested with

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: 26
        package-manager-cache: false
    - uses: actions/setup-python@v6
      with:
        python-version: "3.15"
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
