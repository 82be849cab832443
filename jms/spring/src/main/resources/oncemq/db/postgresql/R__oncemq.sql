-- liquibase formatted sql
-- changeset oncemq:tables runOnChange:true splitStatements:false

-- The tables of OncemQ's inbox and outbox. This script creates each in the current schema, unless it exists. If a table
-- is in a schema of its own, such as oncemq_public, and has lost its view, the script restores that.
DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('oncemq_inbox')) THEN RETURN; END IF;
IF EXISTS (SELECT FROM pg_tables WHERE quote_ident(schemaname) = home AND tablename = 'oncemq_inbox') THEN
    EXECUTE 'CREATE VIEW oncemq_inbox AS TABLE ' || home || '.oncemq_inbox';
    RETURN;
END IF;
CREATE TABLE IF NOT EXISTS oncemq_inbox (
    consumer TEXT COLLATE "C" NOT NULL,
    id TEXT COLLATE "C" NOT NULL,
    handled_at BIGINT NOT NULL,
    PRIMARY KEY (consumer, id));
CREATE INDEX IF NOT EXISTS oncemq_inbox_age ON oncemq_inbox (consumer, handled_at);
END $$;

DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('oncemq_outbox')) THEN RETURN; END IF;
IF EXISTS (SELECT FROM pg_tables WHERE quote_ident(schemaname) = home AND tablename = 'oncemq_outbox') THEN
    EXECUTE 'CREATE VIEW oncemq_outbox AS TABLE ' || home || '.oncemq_outbox';
    RETURN;
END IF;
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
END $$;
