name: k3d

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  readme:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: azure/setup-helm@v5
        with:
          version: v4.2.0
      - uses: azure/setup-kubectl@v5
        with:
          version: v1.34.3
      - name: Install k3d and fortio
        run: |
          sudo curl -fsSL -o /usr/local/bin/k3d "https://github.com/k3d-io/k3d/releases/download/v5.9.0/k3d-linux-$(go env GOARCH)"
          sudo chmod +x /usr/local/bin/k3d
          go install fortio.org/fortio@v1.68.2
      - run: npm run test:k3d
      - if: failure()
        run: kubectl describe pods && kubectl logs --selector app.kubernetes.io/name=jackdaw --prefix --tail=100
