name: full

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
      - uses: actions/checkout@v6
        with:
          # The previous release is built from its commit.
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/cluster/tools/go.mod
          cache: false
      - uses: actions/setup-python@v6
        with:
          python-version: '3.12'
      - uses: mamba-org/setup-micromamba@v3
      # Docker's containerd conflicts with that of the distribution. debootstrap needs Debian's keys.
      - name: Prepare the runner
        run: |
          sudo apt-get update
          sudo apt-get purge --yes docker-ce docker-ce-cli containerd.io
          sudo apt-get install --yes debian-archive-keyring
      - run: sudo env "PATH=$PATH" .ci/run --full
