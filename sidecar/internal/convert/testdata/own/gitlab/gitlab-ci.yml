include: /templates/*.yml
stages: [test, deploy]
default:
  interruptible: true
.deploy: &deploy
  stage: deploy
  interruptible: false
  script: ./deploy
test:
  script: make test
review:
  <<: *deploy
  resource_group: review/$CI_COMMIT_REF_NAME
production:
  extends: [.deploy, .production]
dry-run:
  extends: .production
  resource_group: null
downstream:
  stage: deploy
  inherit: {default: false}
  trigger: {project: acme/docs, strategy: depend}
  resource_group: docs of $[[ inputs.site ]]
