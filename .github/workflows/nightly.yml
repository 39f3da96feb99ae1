# This workflow runs the parts of `deno task nightly`, each on a runner of its own.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        part:
          - mutants --shard 1/2
          - mutants --shard 2/2
          - seeds
          - sweeps fuzz upgrade
          - crashpoints
          - suites/kafka
          - suites/kafka-differential
          - suites/sqs suites/localstack suites/openapi suites/relay
          - suites/restic suites/bad-week suites/tenants suites/node-frameworks
          - suites/django suites/python-hosts python-install
          - suites/previous-release
          - suites/archives
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade builds earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/languages
      # The outside suites run in namespaces, which Ubuntu denies to ordinary users by default.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The suites install restic and SeaweedFS with micromamba.
      - if: contains(matrix.part, 'restic')
        run: |
          conda create -qy -p "$RUNNER_TEMP/mamba" --override-channels -c conda-forge micromamba
          sudo ln -s "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin/micromamba
      - run: .ci/with-programs .ci/install
      - run: .ci/with-programs npx -y deno@2.9.6 task nightly ${{ matrix.part }}
