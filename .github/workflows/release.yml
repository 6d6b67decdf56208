name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "[0-9]+.[0-9]+.[0-9]+"]
  # A manual run builds and tests, and publishes nothing.
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  all:
    uses: ./.github/workflows/all.yml
    with:
      pin-packages: true

  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 210
    container:
      image: swift:6.3-bookworm
      # See ci.yml.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Allow git to read the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install Python
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The static programs get Debian's security fixes, and mirrors have only the current sources.
      - name: Install and upgrade the libraries
        run: |
          DEBIAN_FRONTEND=noninteractive apt-get upgrade -y -qq
          Tests/install --tests
      - name: Build the release
        env:
          TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
        run: Sources/Packaging/release ${TAG:+--tag "$TAG"} --output dist
      - name: Select the recorded versions of the Swift packages
        run: Sources/Packaging/pin-packages
      - name: Test the commit
        run: MARTLET_RELEASE_DIR="$PWD/dist" .ci/run
      - name: Test the artifacts
        run: MARTLET_RELEASE_DIR="$PWD/dist" Tests/run --all release
      - name: Upload the logs
        if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.runner }}-${{ github.run_attempt }}
          path: .build/test-logs
          include-hidden-files: true
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.runner }}
          path: dist
          compression-level: 0
          if-no-files-found: error

  publish:
    if: github.event_name == 'push'
    needs: [all, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: dist-*
          path: parts
      - name: Combine the architectures
        run: |
          Sources/Packaging/release --tag "$GITHUB_REF_NAME" --registry "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" \
            --merge parts/* --output dist
      - name: Load and run the images with Docker
        run: |
          for file in dist/*-image-amd64.tar; do
            name=$(docker load --quiet --input "$file" | sed -n 's/^Loaded image: //p')
            docker run --rm --entrypoint etcd "$name" --version
          done
      # Private repositories have attestations only with GitHub Enterprise Cloud.
      - name: Attest the files
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-path: dist/*
      # Before the images, which must not be distributed without the sources.
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1 \
            || gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes
          if [[ $(gh release view "$GITHUB_REF_NAME" --json isDraft --jq .isDraft) == true ]]; then
            gh release upload "$GITHUB_REF_NAME" --clobber dist/*
            gh release edit "$GITHUB_REF_NAME" --draft=false
          fi
          # A repeated run continues only if the published files are these.
          gh release download "$GITHUB_REF_NAME" --pattern SHA256SUMS --output - | cmp - dist/SHA256SUMS
      - name: Publish the images
        id: images
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          registry=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}
          echo "registry=$registry" >>"$GITHUB_OUTPUT"
          while read -r file name; do
            skopeo copy --all --preserve-digests --digestfile digest "oci-archive:dist/$file" "docker://$registry/$name"
            echo "$(basename "${name%:*}")=$(cat digest)" >>"$GITHUB_OUTPUT"
          done <dist/image-tags.txt
      - name: Attest the image martlet
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.images.outputs.registry }}/martlet
          subject-digest: ${{ steps.images.outputs.martlet }}
          push-to-registry: true
      - name: Attest the image martlet/etcd
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.images.outputs.registry }}/martlet/etcd
          subject-digest: ${{ steps.images.outputs.etcd }}
          push-to-registry: true
      - name: Attest the image martlet/bitnami-etcd
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.images.outputs.registry }}/martlet/bitnami-etcd
          subject-digest: ${{ steps.images.outputs.bitnami-etcd }}
          push-to-registry: true
      # After the image that it refers to.
      - name: Publish the Helm chart
        env:
          TOKEN: ${{ github.token }}
          REGISTRY: ${{ steps.images.outputs.registry }}
        run: |
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push dist/martlet-*.tgz "oci://$REGISTRY/charts"
