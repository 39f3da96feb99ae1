# This workflow builds the binaries, both npm packages, the wheels and their checksums. It tries each
# binary on its own platform, and drops those that fail. For a tag such as v1.2.3 it also drafts a
# release with the remaining files. When a maintainer publishes that draft, it uploads them to the
# registries, which must trust this file by its name. tools/release.ts and tools/publish.sh do the
# work.
name: release

on:
  push:
    tags: ["v*"]
  release:
    types: [published]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    if: github.event_name != 'release'
    uses: ./.github/workflows/test.yml
    with:
      # A failure on another platform drops that binary, and does not block the release.
      only-linux: true

  build:
    if: github.event_name != 'release'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          # `trilog --version` shows what `git describe` prints.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/languages
      - run: npx -y deno@2.9.6 task release build ${TAG:+--tag "$TAG"}
        env:
          TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
          PACKAGE_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-artifact@v7
        with:
          name: built
          path: dist/release
          if-no-files-found: error

  try:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - uses: actions/download-artifact@v8
        with:
          name: built
          path: dist/release
      - run: npx -y deno@2.9.6 task release try
      - uses: actions/upload-artifact@v7
        with:
          name: tried-${{ matrix.runner }}
          path: dist/tried
          if-no-files-found: error

  select:
    needs: [build, try]
    # This job also runs after a trial has failed.
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      dropped: ${{ steps.select.outputs.dropped }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - uses: actions/download-artifact@v8
        with:
          name: built
          path: dist/release
      - uses: actions/download-artifact@v8
        with:
          pattern: tried-*
          merge-multiple: true
          path: dist/tried
      - id: select
        run: |
          dropped=$(npx -y deno@2.9.6 task release select)
          echo "$dropped" >>"$GITHUB_STEP_SUMMARY"
          echo "dropped=${dropped//$'\n'/ }" >>"$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release
          if-no-files-found: error
          # The job runs again when a failed trial is repeated.
          overwrite: true

  draft:
    needs: [test, select]
    if: >-
      !cancelled() && github.ref_type == 'tag' && needs.test.result == 'success' &&
      needs.select.result == 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: release
      - run: |
          notes="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/reference/upgrade-notes.md"
          gh release create "$GITHUB_REF_NAME" release/* --repo "$GITHUB_REPOSITORY" --draft \
            --verify-tag --title "trilog ${GITHUB_REF_NAME#v}" \
            --notes "Read the [upgrade notes]($notes) before you upgrade. $DROPPED"
        env:
          DROPPED: ${{ needs.select.outputs.dropped }}
          GH_TOKEN: ${{ github.token }}

  # Each target is a job of its own, so that one can be repeated without the others.
  publish:
    if: github.event_name == 'release'
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: pypi-client, secret: PYPI_TOKEN }
          - { target: pypi-server, secret: PYPI_TOKEN }
          - { target: npm, secret: NPM_TOKEN }
          - { target: image, secret: CONTAINER_PASSWORD }
    # PyPI refuses two pending publishers with the same workflow and environment.
    environment: ${{ matrix.target }}
    permissions:
      contents: read
      id-token: write
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Trusted publishing and staging need a newer npm than the runner has.
      - if: matrix.target == 'npm'
        uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - if: matrix.target == 'npm'
        run: npm install --global npm@11.19.1
      - run: gh release download "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --dir release
        env:
          GH_TOKEN: ${{ github.token }}
      - run: sh tools/publish.sh "$TARGET" release "${GITHUB_REF_NAME#v}"
        env:
          TARGET: ${{ matrix.target }}
          SECRET: ${{ secrets[matrix.secret] }}
          CONTAINER_IMAGE: ${{ vars.CONTAINER_IMAGE }}
          CONTAINER_USER: ${{ vars.CONTAINER_USER }}
