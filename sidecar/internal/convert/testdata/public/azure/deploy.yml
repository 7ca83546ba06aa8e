trigger: none
pr: none

parameters:
  - name: environment
    displayName: Environment
    type: string

stages:
  - stage: ${{ parameters.environment }}
    displayName: Deploy to ${{ parameters.environment }} environment
    lockBehavior: sequential
    isSkippable: false

    jobs:
      - deployment: DeployApp
        displayName: Deploy application
        environment: ${{ parameters.environment }}
        strategy:
          runOnce:
            deploy:
              steps:
                - checkout: self

                - task: AzureCLI@2
                  displayName: Run terraform

                - task: AzureCLI@2
                  displayName: Run database setup
