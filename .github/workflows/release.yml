name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Check the tag
        run: |
          if [ "$GITHUB_REF_NAME" != "v$(scripts/version.sh)" ]; then
            echo "::error::The tag $GITHUB_REF_NAME does not match internal/version/RELEASE."
            exit 1
          fi

  ci:
    needs: tag
    uses: ./.github/workflows/ci.yml

  test-publish:
    needs: tag
    uses: ./.github/workflows/suite.yml
    with:
      arguments: test-publish
      timeout-minutes: 30

  release:
    needs: [ci, test-publish]
    runs-on: ubuntu-24.04 # includes buildah and gh
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
      # These two sign and store the build provenance.
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Helm
        run: |
          scripts/get-chart-tools.sh
          echo "$PWD/bin/chart/bin" >>"$GITHUB_PATH"
      - name: Build
        run: |
          make dist
          make image DIST=bin/images
      - name: Attest the release files
        id: provenance
        uses: actions/attest-build-provenance@v3
        with:
          subject-path: dist/*
      - name: Publish the image and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
          DIST=bin/images scripts/publish.sh "ghcr.io/$GITHUB_REPOSITORY"
      - name: Attest the image and the chart
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: bin/images/PUBLISHED
      - name: Create the GitHub release
        env:
          PROVENANCE: ${{ steps.provenance.outputs.bundle-path }}
          GH_TOKEN: ${{ github.token }}
        run: |
          name=ghcr.io/${GITHUB_REPOSITORY,,}
          version=${GITHUB_REF_NAME#v}
          cp "$PROVENANCE" "dist/sentineld-$version.sigstore.json"
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "$GITHUB_REF_NAME" --notes-file - <<NOTES
          See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md).

              docker pull $name:$version
              helm install cache oci://$name/charts/sentineld --version $version

          To verify the build provenance:

              gh attestation verify FILE --repo $GITHUB_REPOSITORY
              gh attestation verify oci://$name:$version --repo $GITHUB_REPOSITORY
          NOTES
