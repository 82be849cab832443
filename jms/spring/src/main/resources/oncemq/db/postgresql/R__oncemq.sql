-- liquibase formatted sql
-- changeset oncemq:tables runOnChange:true splitStatements:false

-- The tables of OncemQ's inbox and outbox. This script changes nothing if they exist. Otherwise it creates each in a
-- schema of its own, and a view of it in the current one.
DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('oncemq_inbox')) THEN RETURN; END IF;
IF to_regnamespace(home) IS NULL THEN BEGIN
EXECUTE 'CREATE SCHEMA ' || home;
EXCEPTION WHEN insufficient_privilege THEN RAISE insufficient_privilege USING MESSAGE = 'cannot create the schema ' ||
home || ', which keeps oncemq_inbox out of generated migrations. Create it for this user, or name the table yourself';
END; END IF;
IF to_regclass(home || '.oncemq_inbox') IS NULL THEN
CREATE TABLE IF NOT EXISTS oncemq_inbox (
    consumer TEXT COLLATE "C" NOT NULL,
    id TEXT COLLATE "C" NOT NULL,
    handled_at BIGINT NOT NULL,
    PRIMARY KEY (consumer, id));
CREATE INDEX IF NOT EXISTS oncemq_inbox_age ON oncemq_inbox (consumer, handled_at);
EXECUTE 'ALTER TABLE oncemq_inbox SET SCHEMA ' || home;
END IF;
EXECUTE 'CREATE VIEW oncemq_inbox AS TABLE ' || home || '.oncemq_inbox';
END $$;

DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('oncemq_outbox')) THEN RETURN; END IF;
IF to_regnamespace(home) IS NULL THEN BEGIN
EXECUTE 'CREATE SCHEMA ' || home;
EXCEPTION WHEN insufficient_privilege THEN RAISE insufficient_privilege USING MESSAGE = 'cannot create the schema ' ||
home || ', which keeps oncemq_outbox out of generated migrations. Create it for this user, or name the table yourself';
END; END IF;
IF to_regclass(home || '.oncemq_outbox') IS NULL THEN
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
EXECUTE 'ALTER TABLE oncemq_outbox SET SCHEMA ' || home;
END IF;
EXECUTE 'CREATE VIEW oncemq_outbox AS TABLE ' || home || '.oncemq_outbox';
END $$;
