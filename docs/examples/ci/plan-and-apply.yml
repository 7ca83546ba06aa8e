# A GitHub workflow that keeps its scope from the plan to the apply.
env:
  SCOPE: acme/infra-env:prod
  PIPELINE: github-${{ github.run_id }}
jobs:
  plan:
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4
      - run: terraform init
      - run: exec forgeyard run --scope $SCOPE --lineage $PIPELINE --wait 1h --keep-for 2h -- terraform plan -out plan
      - uses: actions/upload-artifact@v4
        with: {name: plan, path: plan, overwrite: true}
  apply:
    needs: plan
    environment: production
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {name: plan}
      - run: terraform init
      - run: exec forgeyard run --scope $SCOPE --lineage $PIPELINE --if-kept -- terraform apply plan
  give-back:
    needs: [plan, apply]
    if: always()
    runs-on: self-hosted
    steps:
      - run: forgeyard give-back --scope $SCOPE --lineage $PIPELINE
