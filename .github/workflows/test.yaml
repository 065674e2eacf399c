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
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
          cache: npm
      - uses: azure/setup-helm@v5
        with:
          version: v4.2.0
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/cluster/tools/go.mod
          cache-dependency-path: test/cluster/tools/go.sum
      - name: Install helm-unittest
        working-directory: test/cluster/tools
        run: go install github.com/helm-unittest/helm-unittest/cmd/helm-unittest
      - name: Install the programs of the tier ci
        run: |
          sudo apt-get update
          xargs sudo apt-get install --yes --no-install-recommends <.ci/packages
      - run: npm ci
      - run: npm run check
      - run: npm test -- --tier ci

  # The first commands of the README, in the shell of macOS.
  macos:
    runs-on: macos-15
    timeout-minutes: 30
    defaults:
      run:
        shell: zsh -ef {0}
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      - run: npm ci && npm test
      - name: Start a member
        run: |
          npm start &
          curl -sSf --retry 60 --retry-delay 1 --retry-all-errors -d '{"a":1}' http://127.0.0.1:8080/set
          test "$(node bin/jackdaw.js get a)" = 1
