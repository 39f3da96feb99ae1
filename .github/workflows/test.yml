# This workflow runs all checks and tests, spread over several runners. The release workflow calls
# it too.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      only-linux:
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # A part that is named runs completely, whatever has passed before.
        part:
          - basics
          - manual-jobs
          - manual-general
          - python
          - kafka
          - browsers
          - packaging-forms
          - packaging-files
          - course-and-applications
          - old-releases
          - cluster-life
          - core-processes
          - core-queue
          - core-simulations
          - core-foundations
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/languages
      # The manual's pages run in namespaces, which Ubuntu denies to ordinary users by default.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.part }}

  # The steps run in each system's default shell, which is PowerShell on Windows.
  platforms:
    if: ${{ !inputs.only-linux }}
    strategy:
      fail-fast: false
      matrix:
        runner: [windows-2025, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: npx -y deno@2.9.6 task test
      - name: Run the README's server, three ATMs and a job in each language
        if: ${{ !cancelled() }}
        run: |
          python -m venv dist/python
          ${{ runner.os == 'Windows' && './dist/python/Scripts/Activate.ps1' || '. dist/python/bin/activate' }}
          python -m pip install ./python
          npx -y deno@2.9.6 task test:platform
      - if: ${{ !cancelled() }}
        run: npx -y deno@2.9.6 test -A
      - if: ${{ !cancelled() }}
        run: npx -y deno@2.9.6 test -A '--' --chaos 'kill,partition'
      - name: Run chaos with its default faults
        if: ${{ !cancelled() }}
        run: ./dist/trilog chaos

  upgrade:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: npx -y deno@2.9.6 task upgrade
