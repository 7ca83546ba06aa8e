providers:
  - {name: plans, url: "http://plans.shop.test:8080"}
  - {name: first, url: "http://first.shop.test:8080"}
  - {name: second, url: "http://second.shop.test:8080"}
  - {name: db, url: "tcp://db.ci.example:5432", scopes: ["acme/migration:*"]}
  - {name: ipv6, url: "tcp://[2001:db8::10]:5432"}
  - {name: tls, url: "https://example.com:8443"}
  - {name: limited, url: "https://limited.shop.test:8443/v1"}
  - {name: mirror, url: "connect://*.mirror.test:8080", networks: [192.0.2.0/24], read_only: true}
  - {name: all, url: "connect://*", networks: [192.0.2.0/24], scopes: ["acme/custom:*"]}
