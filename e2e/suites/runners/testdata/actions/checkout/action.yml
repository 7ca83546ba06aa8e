name: checkout
description: Stands for the checkout of another repository. It copies $SOURCE, and calls that $COMMIT
inputs:
  repository: {description: Not used}
  ref: {description: Not used}
  path: {description: The folder to make}
outputs:
  commit: {description: The commit, value: "${{ steps.copy.outputs.commit }}"}
runs:
  using: composite
  steps:
    - id: copy
      shell: bash
      run: |
        cp -r "$SOURCE" "${{ inputs.path }}"
        echo "commit=$COMMIT" >>"$GITHUB_OUTPUT"
