name: test

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
        go: ["1.26.x", "1.27.x"]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ matrix.go }}
          cache-dependency-path: "**/go.sum"
      - run: go test work

  container:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - run: docker compose run --rm app # builds the image, and waits for its health check
        working-directory: examples/compose
      - run: curl -sS --fail-with-body 'http://127.0.0.1:4566/000000000000/orders?Action=ReceiveMessage' | grep '<Body>hello</Body>'

  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 120 # without a cache, .ci/run can take an hour
    container:
      image: golang:1.26-bookworm # .ci/run installs packages of Debian
      options: --init --privileged # tests mount small volumes, and use strace
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the checks of compatibility and of the pins need the whole history
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
      - run: .ci/pin -check # with old pins on main, users would install old code
        if: github.event_name == 'push'
