-- +goose Up
SELECT forgeyard.fence('acme/migration:orders');
UPDATE orders SET price = price * 100; -- nothing but the fence would keep it from being done twice
