name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        debian: [bookworm]
        target: [test, lint, sanitize, test-sim, test-rules, test-models, test-matrix, test-slow, test-shipped, test-comparison]
        # Other versions of the linters report other findings, so the later stages use one Debian release.
        include:
          - {debian: trixie, target: test}
          - {debian: trixie, target: deb}
          - {debian: trixie, target: image}
    name: make ${{ matrix.target }} (${{ matrix.debian }})
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: debian:${{ matrix.debian }}
      # The tests create network namespaces and nftables rules.
      options: --privileged
    env:
      QUOLL_ALL_TESTS: 1 # a missing privilege is a failure
    steps:
      - name: Install make, and git, which the checkout and the linters need
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends git make ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the chart is compared with that of an earlier release
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: matrix.target == 'test-shipped'
        uses: mamba-org/setup-micromamba@v2
      - run: make ${{ matrix.target }}

  # As a newcomer runs it: no privileges, a first process that reaps nothing, a shallow clone, and a space in its path.
  newcomer:
    name: make test (plain container)
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: debian:bookworm
      options: --cpus 2 --memory 4g
    steps:
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends git make ca-certificates
      - uses: actions/checkout@v4
        with:
          path: my quoll
      - run: make test
        working-directory: my quoll
