on: pull_request
jobs:
  preview:
    concurrency:
      group: preview/${{ github.head_ref }}
      cancel-in-progress: true
    steps: [{run: ./preview}]
  hotfix:
    concurrency: production
    steps: [{run: ./deploy}]
  release:
    concurrency: release of ${{ format('{{{0}}}', inputs.name) }}
    uses: ./.github/workflows/release.yml
