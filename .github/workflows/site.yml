# This workflow publishes the manual as a site. In the repository's settings, the source of Pages
# must be "GitHub Actions". Otherwise the workflow says so, and succeeds without publishing.
name: site

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

# A deployment that has begun is allowed to finish.
concurrency:
  group: site
  cancel-in-progress: false

jobs:
  settings:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      pages: read
    outputs:
      publishes: ${{ steps.pages.outputs.publishes }}
    steps:
      # GitHub answers 404 if Pages is switched off. Any other error is a failure.
      - id: pages
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if ! answer=$(gh api "repos/$GITHUB_REPOSITORY/pages" --jq .build_type 2>&1); then
            [[ $answer == *"HTTP 404"* ]] || { echo "$answer"; exit 1; }
          fi
          if [ "$answer" = workflow ]; then
            echo "publishes=true" >> "$GITHUB_OUTPUT"
          else
            echo "::notice::The site is not published, because the source of Pages is not GitHub Actions."
          fi

  build:
    needs: settings
    if: ${{ needs.settings.outputs.publishes == 'true' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/languages
      - id: pages
        uses: actions/configure-pages@v6
      # The path is empty if the site has a domain of its own.
      - run: npx -y deno@2.9.6 task site build --base "$BASE_PATH/"
        env:
          BASE_PATH: ${{ steps.pages.outputs.base_path }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: dist/site/html

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
