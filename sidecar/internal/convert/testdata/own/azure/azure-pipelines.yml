lockBehavior: runLatest
stages:
  - stage: Docs
    lockBehavior: runLatest
    jobs:
      - job: docs
        steps: [{bash: make docs}]
  - ${{ if eq(variables['Build.SourceBranchName'], 'main') }}:
      - stage: Production
        jobs:
          - deployment: web
            environment: Production.web
            strategy: {runOnce: {deploy: {steps: [{bash: ./deploy}]}}}
          - job: smoke
            dependsOn: web
            steps: [{bash: ./smoke}]
  - stage: Preview
    jobs:
      - deployment: preview
        environment: {name: preview-$(Build.SourceBranchName)}
