# Attaches the packages, the wheels and the image to the release of a tag. The builds need a privileged container.
name: Release

on:
  push:
    tags: ["*"]

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: debian:12
      options: --privileged --init
      # The builds stack overlay mounts, which can't lie on the container's own file system.
      volumes: [/tmp, /var/tmp, /var/cache, /var/lib/containers]
    env:
      # Without this variable of the repository, Debian with Python 3.12 stands in for Ubuntu.
      WATCHWORD_UBUNTU_MIRROR: ${{ vars.UBUNTU_MIRROR }}
    steps:
      - run: apt-get update && apt-get install -y build-essential bzip2 ca-certificates gh git procps python3-venv
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
      - run: make deb image wheels checksums
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
