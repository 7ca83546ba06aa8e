# A GitHub workflow whose first job waits for the scope on a cheap runner.
env:
  SCOPE: acme/environment:prod-shop
  PIPELINE: pipeline-${{ github.run_id }}
jobs:
  wait:
    runs-on: waiting-pool
    steps:
      - run: exec forgeyard run --confine --scope $SCOPE --lineage $PIPELINE --wait 1h --keep-for 15m -- true
  deploy:
    needs: wait
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4
      - run: exec forgeyard run --scope $SCOPE --lineage $PIPELINE --if-kept --ordinal $GITHUB_RUN_ID -- ./deploy.sh shop $GITHUB_RUN_ID
  give-back:
    needs: [wait, deploy]
    if: always()
    runs-on: self-hosted
    steps:
      - run: forgeyard give-back --scope $SCOPE --lineage $PIPELINE
