name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write
  packages: write

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - uses: azure/setup-helm@v4
      - uses: docker/setup-qemu-action@v3 # the second image installs a package for arm64
      - uses: docker/setup-buildx-action@v3
      - run: IMAGE="ghcr.io/${GITHUB_REPOSITORY,,}" make release
      - name: Push the images
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${TAG#v}"
          build=(docker buildx build --file dist/container/Containerfile --platform "linux/amd64,linux/arm64" --push)
          "${build[@]}" --tag "$image" .
          "${build[@]}" --tag "$image-redis" --target redis .
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v version="${TAG#v}" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md |
            gh release create "$TAG" --verify-tag --notes-file - dist/out/*
