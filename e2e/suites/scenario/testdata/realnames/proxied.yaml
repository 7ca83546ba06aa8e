providers:
  - {name: plans, url: "http://plans.outside.test:8080", proxy: "http://ci:secret@192.0.2.12:8080"}
  - {name: direct, url: "http://plans.shop.test:8081"}
  - {name: prod, url: "connect://*.prod.outside.test:5432", scopes: ["acme/environment:prod"]}
  - {name: mirror, url: "connect://mirror.outside.test:8080", proxy: "ci:secret@192.0.2.12:8080", read_only: true}
  - {name: login, url: "tcp://login.outside.test:5432", proxy: "http://ci:wrong@192.0.2.12:8080"}
  - {name: all, url: "connect://*", proxy: "http://ci:secret@192.0.2.12:8080"}
