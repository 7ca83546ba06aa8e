# A GitHub workflow whose tests meet the build that it has deployed.
env:
  SCOPE: acme/environment:staging-shop
  PIPELINE: pipeline-${{ github.run_id }}
jobs:
  deploy:
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4
      - run: exec forgeyard run --scope $SCOPE --lineage $PIPELINE --wait 1h --keep-for 30m --ordinal $GITHUB_RUN_ID -- ./deploy.sh shop $GITHUB_RUN_ID
  test:
    needs: deploy
    runs-on: self-hosted
    strategy:
      matrix: {suite: [api, ui]}
    steps:
      - uses: actions/checkout@v4
      - run: exec forgeyard run --shared --if-kept --scope $SCOPE --lineage $PIPELINE/${{ matrix.suite }} --wait 5m -- ./test.sh ${{ matrix.suite }}
  give-back:
    needs: [deploy, test]
    if: always()
    runs-on: self-hosted
    steps:
      - run: forgeyard give-back --scope $SCOPE --lineage $PIPELINE
