-- +goose Up
SELECT forgeyard.fence('acme/migration:orders');
ALTER TABLE orders ADD COLUMN currency text NOT NULL DEFAULT 'EUR';
