.names:
  production: production
.production:
  extends: .deploy
  resource_group: !reference [.names, production]
