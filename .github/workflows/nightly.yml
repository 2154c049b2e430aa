name: Nightly tests

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    name: tests/run ${{ matrix.options }}
    strategy:
      fail-fast: false
      matrix:
        options:
          - --long
          - --long --sanitize address
          - --long --sanitize thread
          - --nightly all-loads
          - --nightly each-load
          - --nightly memory
          - --nightly kubernetes
          - --nightly etcd-programs
          - --nightly packages
          - --sim 30m
          - --nemesis 30m
          - --fuzz 30m
          - --mutants
          - --upgrade f36f946
          - --upgrade e08be4e
          - --upgrade 78c4762
          - --upgrade f36a9cb
    runs-on: ubuntu-24.04
    # Some tests create namespaces; without privileges, they are skipped.
    container: {image: 'debian:12', options: --privileged}
    timeout-minutes: 300
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # --upgrade builds earlier commits
      - uses: ./.github/actions/prepare-tests
      - run: tests/run --require-tools ${{ matrix.options }}
      - name: Keep the inputs that broke a fuzz target
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-${{ strategy.job-index }}
          path: build/fuzz/*/*-*
          if-no-files-found: ignore

  gcc:
    runs-on: ubuntu-24.04
    container: 'debian:13'
    timeout-minutes: 60
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates g++
      - uses: actions/checkout@v4
      - uses: ./.github/actions/prepare-tests
      - run: CXX=g++ tests/run --require-tools --cluster
