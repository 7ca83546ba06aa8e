-- +goose Up
-- The warning for the next job of a scope that reopen_after has reopened. Empty: there is none.
ALTER TABLE scope ADD COLUMN unchecked_end TEXT NOT NULL DEFAULT '';

-- Earlier sums have no failed jobs.
ALTER TABLE trend_sum ADD COLUMN failed_jobs INTEGER NOT NULL DEFAULT 0;
