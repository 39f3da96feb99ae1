# This workflow runs all checks and tests. The release workflow calls it too.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      # The manual's pages run in namespaces, which Ubuntu denies to ordinary users by default.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run
      - run: npx -y deno@2.9.6 task upgrade
