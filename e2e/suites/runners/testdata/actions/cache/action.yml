name: cache
description: Stands for GitHub's cache, in the folder $CACHE
inputs:
  path: {description: The folder to restore and to save}
  key: {description: Its name in the cache}
runs:
  using: node20
  main: index.cjs
  post: index.cjs
