name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: write
  packages: write

jobs:
  release:
    runs-on: ubuntu-24.04 # includes buildah and gh
    timeout-minutes: 60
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
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Test the chart
        run: |
          make test-chart
          echo "$PWD/bin/chart/bin" >>"$GITHUB_PATH"
      - name: Build
        run: |
          make dist
          make image DIST=bin/images
      - name: Publish the image and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
          DIST=bin/images scripts/publish.sh "ghcr.io/$GITHUB_REPOSITORY"
      - name: Create the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          name=ghcr.io/${GITHUB_REPOSITORY,,}
          version=${GITHUB_REF_NAME#v}
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --title "$GITHUB_REF_NAME" --notes-file - <<NOTES
          See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md).

              docker pull $name:$version
              helm install cache oci://$name/charts/sentineld --version $version
          NOTES
