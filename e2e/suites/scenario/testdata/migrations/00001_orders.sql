-- +goose Up
SELECT forgeyard.fence('acme/migration:orders');
CREATE TABLE orders (id bigint PRIMARY KEY, price bigint NOT NULL);
INSERT INTO orders VALUES (1, 5), (2, 7);
