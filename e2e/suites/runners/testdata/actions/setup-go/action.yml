name: setup-go
description: Puts a stand-in for go on the PATH
runs:
  using: composite
  steps:
    - shell: bash
      run: echo "$GITHUB_ACTION_PATH" >>"$GITHUB_PATH"
