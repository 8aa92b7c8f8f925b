name: Release

on:
  push:
    tags: ["v*"]
  schedule:
    # Advisories also appear for dependencies that have not changed.
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Pinned, because a later version can add a lint.
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Check the Rust dependencies
        run: |
          cargo install --locked cargo-deny@0.20.2
          cargo deny --locked check advisories
      - name: Check the npm packages
        working-directory: bindings/node
        run: npm audit --omit=dev

  files:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Check that the tag names this version
        if: github.ref_type == 'tag'
        run: |
          if ! grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml; then
            echo "::error::$GITHUB_REF_NAME is not the version in Cargo.toml. Change one of them."
            exit 1
          fi
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes gcc-aarch64-linux-gnu python3-venv
          rustup target add aarch64-unknown-linux-gnu
          cargo install --locked cargo-deb@3.8.0
      - name: Build the Debian packages, the archives for glibc and the static archives
        run: sidecar/deploy/package
      - name: Build the crates
        run: |
          cargo package --locked --package muster-peer --package muster-swim --package muster-client --package muster-cluster
          cp target/package/*.crate target/dist
      - name: Build the wheel
        env:
          MATURIN_PEP517_ARGS: --zig --compatibility manylinux2014
          CARGO_PROFILE_FFI_OPT_LEVEL: 3
        run: pip wheel --no-deps --wheel-dir target/dist ./bindings/python
      - name: Build the npm package
        working-directory: bindings/node
        run: npm ci && npm pack --pack-destination ../../target/dist
      - uses: actions/upload-artifact@v4
        with:
          name: muster
          path: target/dist
          if-no-files-found: error

  # A separate job, so that no build runs with the permission to write.
  draft:
    if: github.ref_type == 'tag'
    needs: files
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: muster
          path: dist
      - name: Collect the files of all architectures, with one list of checksums
        run: |
          mkdir assets
          find dist -type f ! -name SHA256SUMS -exec cp --target-directory assets {} +
          (cd assets && sha256sum -- *) >SHA256SUMS
      - name: Attach them to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          tag=$GITHUB_REF_NAME
          is_draft=$(gh release list --limit 1000 --json tagName,isDraft --jq ".[] | select(.tagName == \"$tag\").isDraft")
          if [ -z "$is_draft" ]; then
            gh release create "$tag" --draft --verify-tag --title "Muster ${tag#v}" --notes "See CHANGELOG.md." assets/* SHA256SUMS
          elif [ "$is_draft" = true ]; then
            gh release upload "$tag" --clobber assets/* SHA256SUMS
          else
            echo "::error::$tag is already published, so its files stay as they are. Push a new tag."
            exit 1
          fi
