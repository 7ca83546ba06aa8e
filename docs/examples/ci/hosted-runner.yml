# A GitHub job that starts its own sidecar. Replace main by the commit from which your authority was built.
permissions: {contents: read, id-token: write}
jobs:
  deploy:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/checkout@v4
        id: source
        with: {repository: forgeyard/concurrency, ref: main, path: .forgeyard}
      - uses: actions/cache@v4
        id: cache
        with:
          path: .forgeyard/bin
          key: forgeyard-${{ runner.arch }}-${{ steps.source.outputs.commit }}
      - if: steps.cache.outputs.cache-hit != 'true'
        uses: actions/setup-go@v5
        with: {go-version-file: .forgeyard/go.mod, cache: false}
      - if: steps.cache.outputs.cache-hit != 'true'
        run: CGO_ENABLED=0 go -C .forgeyard build -o bin/ ./sidecar/cmd/...
      - run: echo "$PWD/.forgeyard/bin" >> "$GITHUB_PATH"
      - uses: ./.forgeyard/deploy/github-action
        with: {sidecar-config: sidecar.yaml, audience: forgeyard}
      - run: exec forgeyard run --scope acme/environment:prod-shop --wait 30m -- ./deploy.sh
