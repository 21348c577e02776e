name: Extended tests

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [long, runbooks, full-disks, upgrades, programs, kubernetes, packages, guest, arm64, tsan-units, tsan,
               fuzz, faults, stability, power-mutants, soak]
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: debian:bookworm
      options: --privileged --init
    steps:
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends git make ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # earlier releases are built from the history
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - run: scripts/test-extended ${{ matrix.part }}
