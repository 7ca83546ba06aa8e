name: deploy
description: An action that knows nothing of Forgeyard. It writes to $SERVER, and again when the file $CODE has its exit code
inputs:
  app-version: {description: What it writes}
outputs:
  deployed: {description: What it has written}
runs:
  using: node20
  pre: hook.cjs
  main: main.cjs
  post: hook.cjs
