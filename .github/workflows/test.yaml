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
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
          cache: npm
      - uses: azure/setup-helm@v4
      - uses: actions/setup-go@v5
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
