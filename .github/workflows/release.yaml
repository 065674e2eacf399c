name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yaml

  k3d:
    uses: ./.github/workflows/k3d.yaml

  publish:
    needs: [test, k3d]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
      # For npm's trusted publishing.
      id-token: write
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - uses: azure/setup-helm@v5
        with:
          version: v4.2.0
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      # The names of images are in lower case.
      - run: echo "OWNER=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >>"$GITHUB_ENV"
      - run: npm ci
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: lua
          create-args: emscripten=4.0.9 binaryen=117
      - name: Download the sources of Lua
        working-directory: ${{ runner.temp }}
        run: |
          sudo sed -i 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/ubuntu.sources
          sudo apt-get update
          apt-get source --download-only lua5.1 lua-cjson
      # npm accepts a package from this workflow only if it names this repository.
      - run: npm pkg set --workspace packages/client repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: micromamba run -n lua scripts/release.sh "$GITHUB_REF_NAME" "$OWNER/jackdaw" "$RUNNER_TEMP/release" "$RUNNER_TEMP"
      # Each step skips what is published already, so a failed job can be run again.
      - name: Publish the image
        run: |
          image=$OWNER/jackdaw:${GITHUB_REF_NAME#v}
          docker buildx imagetools inspect "$image" ||
            docker buildx build --platform linux/amd64,linux/arm64 --tag "$image" --push .
      - name: Publish the chart
        run: |
          helm show chart "oci://$OWNER/charts/jackdaw" --version "${GITHUB_REF_NAME#v}" ||
            helm push "$RUNNER_TEMP/release/jackdaw-${GITHUB_REF_NAME#v}.tgz" "oci://$OWNER/charts"
      # Optional, because it needs an npm account.
      - name: Publish the client
        if: vars.PUBLISH_TO_NPM == 'true'
        working-directory: ${{ runner.temp }}/release
        run: |
          test -n "$(npm view "jackdaw-client@${GITHUB_REF_NAME#v}" version)" ||
            npm publish "./jackdaw-client-${GITHUB_REF_NAME#v}.tgz"
