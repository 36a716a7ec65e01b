# Attaches the downloads to a draft release of a tag, once the tests pass.
# Started by hand on a branch, it only tests and builds.
name: Release

on:
  push:
    tags: ["*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yml

  release:
    needs: tests
    permissions:
      contents: write
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: debian:12
      options: --privileged --init
      # buildah needs privileges, and stacks overlay mounts, which can't lie on the container's own file system.
      volumes: [/var/tmp, /var/lib/containers]
    steps:
      - run: apt-get update && apt-get install -y buildah ca-certificates gh git make
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: github.ref_type == 'tag'
        run: grep -Fx "__version__ = \"${GITHUB_REF_NAME#v}\"" watchword/version.py
      - uses: azure/setup-helm@v4
      - run: make audit
      - run: make deb archive ARGS="--arch arm64"
      - run: make deb archive image chart node-library wheels checksums
      - if: github.ref_type == 'tag'
        run: gh release create "$GITHUB_REF_NAME" --draft --repo "$GITHUB_REPOSITORY" --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
