name: CI
on: [push, pull_request]
concurrency:
  group: ${{ github.workflow }}-${{ github.head_ref || github.ref }}
  cancel-in-progress: ${{ github.ref != 'refs/heads/main' }}
jobs:
  lint:
    steps: [{run: make lint}]
  test:
    strategy: {matrix: {go: ["1.25", "1.26"]}}
    steps: [{run: make test}]
  deploy:
    needs: [lint, test]
    concurrency: {group: Production, queue: max}
    steps: [{run: ./deploy}]
