name: Prepare the tests
description: Installs Node.js, and micromamba, with which the tests get Helm and other programs that Debian doesn't have.

runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory "$PWD"
      shell: bash
    - run: apt-get install -y --no-install-recommends libatomic1
      shell: bash
    - uses: actions/setup-node@v6
      with: {node-version: 26}
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
