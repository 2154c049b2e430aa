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
        # Unlike CI, --long, --sim, --nemesis and --upgrade play new seeds each night. The log names a seed that fails.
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
          - --nightly benchmarks
          - --sim 30m
          - --nemesis 30m
          - --fuzz 30m
          - --mutants
          - --upgrade 59b16ae
    runs-on: ubuntu-24.04
    # Some tests create namespaces; without privileges, they are skipped.
    container: {image: 'debian:12', options: --privileged}
    timeout-minutes: 300
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # --upgrade builds earlier commits
      - uses: ./.github/actions/prepare-tests
      - run: tests/run --require-tools ${{ matrix.options }}
      - name: Keep the inputs that broke a fuzz target
        if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: fuzz-${{ strategy.job-index }}
          path: build-fuzz/fuzz/*/*-*
          if-no-files-found: ignore

  speed:
    name: speed against the last release
    runs-on: ubuntu-24.04
    # strace needs privileges to count the flushes of a running node.
    container: {image: 'debian:12', options: --privileged}
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # it builds an earlier commit
      - uses: ./.github/actions/prepare-tests
      # Clang, as for the release that it is compared with.
      - run: deploy/install-packages test && CXX=clang++-22 deploy/build build-optimized -Doptimize_all=true -- server/cairn
      - run: tests/bench/against b0acf36 --binary build-optimized/server/cairn --no-install

  clang:
    name: with the compiler of the release files
    runs-on: ubuntu-24.04
    container: {image: 'debian:12', options: --privileged}
    timeout-minutes: 60
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare-tests
      - run: deploy/install-packages test && CXX=clang++-22 tests/run --require-tools --cluster

  without-root:
    name: without apt and root, ${{ matrix.versions }} packages
    strategy:
      fail-fast: false
      matrix:
        versions: [pinned, newest]
    runs-on: ubuntu-24.04
    container: 'debian:13'
    timeout-minutes: 60
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates bzip2
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare-tests
      - name: Leave a bare system, and a user with a path that has a space
        run: |
          useradd --create-home user
          git clone --quiet --config core.autocrlf=true . '/home/user/a clone'
          chown -R user: /home/user
          apt-get purge -y --autoremove git
          rm /usr/bin/apt /usr/bin/apt-get
      - if: matrix.versions == 'newest'
        run: sed -i -E 's/>?=[0-9.]+$//' '/home/user/a clone/deploy/environment.yml'
      - run: su --login user --command "cd 'a clone' && deploy/up && deploy/down && tests/run"

  arm64:
    name: memory limits on arm64
    runs-on: ubuntu-24.04-arm
    container: {image: 'debian:12', options: --privileged}
    timeout-minutes: 300
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare-tests
      - run: tests/run --nightly memory
