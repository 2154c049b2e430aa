name: Tests and release

on:
  push:
    branches: [main]
    tags: ['v[0-9]*']
  pull_request:

permissions:
  contents: read

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        system: ['debian:12', 'debian:13']
    runs-on: ubuntu-24.04
    # Some tests create namespaces; without privileges, they are skipped.
    container: {image: '${{ matrix.system }}', options: --privileged}
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare-tests
      - run: .ci/run --require-tools

  build:
    if: startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-24.04
    container: 'debian:12'  # the oldest system that the programs run on
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # the version comes from the tag
      - uses: ./.github/actions/prepare-tests
      - name: Ignore other tags of this commit, such as that of a release candidate
        run: git tag --points-at HEAD | grep -vxF "$GITHUB_REF_NAME" | xargs -r git tag --delete
      - name: Build the files, with a dashboard that links to the site on GitHub Pages
        run: CAIRN_MANUAL_URL=https://${GITHUB_REPOSITORY_OWNER,,}.github.io/${GITHUB_REPOSITORY#*/}/ deploy/release release
        shell: bash
      - uses: actions/upload-artifact@v6
        with: {name: release, path: release, if-no-files-found: error}

  test-files:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: {image: 'debian:12', options: --privileged}
    timeout-minutes: 30
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare-tests
      - uses: actions/download-artifact@v7
        with: {name: release, path: release}
      - run: tests/release_files release --require-tools

  release:
    needs: [tests, test-files]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    timeout-minutes: 20
    env:
      GH_REPO: ${{ github.repository }}
      GH_TOKEN: ${{ github.token }}
      PRERELEASE: ${{ contains(github.ref_name, '-') }}  # such as v0.2.0-rc1
    steps:
      - uses: actions/download-artifact@v7
        with: {name: release, path: release}
      - run: cd release && sha256sum --check SHA256SUMS
      # The image and the chart come first: unlike the release, they can be published again if this job is repeated.
      - name: Publish the image
        run: |
          version=${GITHUB_REF_NAME#v}
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          buildah login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          buildah manifest create cairn-images
          for archive in "$PWD"/release/cairn-*-image*.tar; do
            buildah manifest add cairn-images "oci-archive:$archive"
          done
          buildah manifest push --all cairn-images "docker://$image:${version//+/_}"
          [ "$PRERELEASE" = true ] || buildah manifest push --all cairn-images "docker://$image:latest"
          echo "Container image: \`$image:${version//+/_}\`" >notes.md
      - name: Publish the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          chart=cairn-$version/deploy/helm/cairn
          tar -xzf "release/cairn-$version.tar.gz"
          sed -i "s|^image: .*|image: {repository: $image, tag: '${version//+/_}'}|" "$chart/values.yaml"
          helm package "$chart" --version "$version" --app-version "$version"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm push "cairn-$version.tgz" "oci://$image/charts"
          echo "Helm chart: \`helm install cairn oci://$image/charts/cairn --version $version\`" >>notes.md
      - name: Publish the files
        run: gh release create "$GITHUB_REF_NAME" release/* --verify-tag --prerelease="$PRERELEASE" --notes-file notes.md --generate-notes

  manual:
    needs: release
    if: ${{ !contains(github.ref_name, '-') }}  # the site doesn't describe a release candidate
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment: {name: github-pages, url: '${{ steps.pages.outputs.page_url }}'}
    concurrency: pages
    timeout-minutes: 20
    steps:
      - uses: actions/download-artifact@v7
        with: {name: release, path: release}
      - run: mkdir site && tar -xzf release/cairn-*-manual.tar.gz -C site --strip-components=1
      - uses: actions/upload-pages-artifact@v4
        with: {path: site}
      - id: pages
        uses: actions/deploy-pages@v4
