CREATE TABLE accounts (name TEXT PRIMARY KEY, balance BIGINT NOT NULL);
CREATE TABLE payments (id TEXT PRIMARY KEY, account TEXT NOT NULL REFERENCES accounts, amount BIGINT NOT NULL, booked BOOLEAN NOT NULL DEFAULT false);
INSERT INTO accounts VALUES ('alice', 0), ('bob', 0);
