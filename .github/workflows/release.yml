# This workflow builds the binaries, both npm packages, the wheels and their checksums, and tries
# each binary on its own platform. For a tag such as v1.2.3 it also drafts a release with all these
# files. When a maintainer publishes that draft, it uploads them to the registries, which must
# trust this file by its name. tools/release.ts and tools/publish.sh do the work.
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

  build:
    if: github.event_name != 'release'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          # `trilog --version` shows what `git describe` prints.
          fetch-depth: 0
          persist-credentials: false
      - run: npx -y deno@2.9.6 task release build ${TAG:+--tag "$TAG"}
        env:
          TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
          PACKAGE_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-artifact@v5
        with:
          name: release
          path: dist/release
          if-no-files-found: error

  try:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    # Only Linux x86-64 is known to work, so a failure elsewhere is reported but blocks no release.
    continue-on-error: ${{ matrix.runner != 'ubuntu-24.04' }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: dist/release
      - run: npx -y deno@2.9.6 task release try

  draft:
    if: github.ref_type == 'tag'
    needs: [test, try]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: release
      - run: |
          notes="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/upgrade-notes.md"
          gh release create "$GITHUB_REF_NAME" release/* --repo "$GITHUB_REPOSITORY" --draft \
            --verify-tag --title "trilog ${GITHUB_REF_NAME#v}" \
            --notes "Read the [upgrade notes]($notes) before you upgrade."
        env:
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
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # Trusted publishing needs Node.js 22.14 and npm 11.5.1, and staging needs npm 11.15.
      - if: matrix.target == 'npm'
        uses: actions/setup-node@v6
        with:
          node-version: 24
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
