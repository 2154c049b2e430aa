name: Prepare the tests
description: Installs micromamba, with which Cairn's scripts get GCC 16, Node.js 26, Helm and other programs that Debian lacks.

runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory "$PWD"
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
