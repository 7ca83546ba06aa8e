providers:
  - {name: web, url: "tcp://web1.shop.test:22"}
