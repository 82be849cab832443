-- liquibase formatted sql
-- changeset oncemq:tables runOnChange:true splitStatements:false

-- The tables of OncemQ's inbox and outbox. This script changes nothing if they exist. Otherwise it creates each in a
-- schema of its own, and a view of it in the current one. For a user who may not do that, the table stays in the
-- current schema.
DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('oncemq_inbox')) THEN RETURN; END IF;
IF NOT EXISTS (SELECT FROM pg_tables WHERE quote_ident(schemaname) = home AND tablename = 'oncemq_inbox') THEN
CREATE TABLE IF NOT EXISTS oncemq_inbox (
    consumer TEXT COLLATE "C" NOT NULL,
    id TEXT COLLATE "C" NOT NULL,
    handled_at BIGINT NOT NULL,
    PRIMARY KEY (consumer, id));
CREATE INDEX IF NOT EXISTS oncemq_inbox_age ON oncemq_inbox (consumer, handled_at);
BEGIN
IF to_regnamespace(home) IS NULL THEN EXECUTE 'CREATE SCHEMA ' || home; END IF;
EXECUTE 'ALTER TABLE oncemq_inbox SET SCHEMA ' || home;
EXCEPTION WHEN insufficient_privilege THEN RETURN;
END;
END IF;
EXECUTE 'CREATE VIEW oncemq_inbox AS TABLE ' || home || '.oncemq_inbox';
END $$;

DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('oncemq_outbox')) THEN RETURN; END IF;
IF NOT EXISTS (SELECT FROM pg_tables WHERE quote_ident(schemaname) = home AND tablename = 'oncemq_outbox') THEN
CREATE TABLE IF NOT EXISTS oncemq_outbox (
    seq BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    order_key BIGINT NOT NULL,
    message BYTEA NOT NULL);
ALTER TABLE oncemq_outbox ADD added_at BIGINT NOT NULL DEFAULT CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT),
    ADD blocked_address TEXT COLLATE "C" NOT NULL DEFAULT '',
    ADD blocked_reason TEXT COLLATE "C" NOT NULL DEFAULT '',
    ADD blocked_group BIGINT;
CREATE INDEX oncemq_outbox_blocked ON oncemq_outbox (blocked_address, seq);
CREATE INDEX oncemq_outbox_groups ON oncemq_outbox (blocked_group, seq) WHERE blocked_group IS NOT NULL;
BEGIN
IF to_regnamespace(home) IS NULL THEN EXECUTE 'CREATE SCHEMA ' || home; END IF;
EXECUTE 'ALTER TABLE oncemq_outbox SET SCHEMA ' || home;
EXCEPTION WHEN insufficient_privilege THEN RETURN;
END;
END IF;
EXECUTE 'CREATE VIEW oncemq_outbox AS TABLE ' || home || '.oncemq_outbox';
END $$;
