# Builds the manual into a site, and publishes that of the branch main to GitHub Pages.
name: site
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: site-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      # The runner has conda, by which the script installs its two programs, and it has Chrome.
      - name: Build the site, and check its links
        run: SITE_PATH=/${GITHUB_REPOSITORY#*/} release/site.sh
      - name: Try the search
        run: release/site-search.sh
      - uses: actions/upload-pages-artifact@v4
        with: {path: target/site}

  publish:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@v4
