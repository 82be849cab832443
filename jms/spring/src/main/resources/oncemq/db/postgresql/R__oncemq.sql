-- liquibase formatted sql
-- changeset oncemq:tables runOnChange:true

-- The tables of OncemQ's inbox and outbox. This script changes nothing if they exist.
CREATE TABLE IF NOT EXISTS oncemq_inbox (
    consumer TEXT COLLATE "C" NOT NULL,
    id TEXT COLLATE "C" NOT NULL,
    handled_at BIGINT NOT NULL,
    PRIMARY KEY (consumer, id)
);
CREATE INDEX IF NOT EXISTS oncemq_inbox_age ON oncemq_inbox (consumer, handled_at);

CREATE TABLE IF NOT EXISTS oncemq_outbox (
    seq BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    order_key BIGINT NOT NULL,
    message BYTEA NOT NULL,
    added_at BIGINT NOT NULL DEFAULT CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT),
    blocked_address TEXT COLLATE "C" NOT NULL DEFAULT '',
    blocked_reason TEXT COLLATE "C" NOT NULL DEFAULT '',
    blocked_group BIGINT
);
CREATE INDEX IF NOT EXISTS oncemq_outbox_blocked ON oncemq_outbox (blocked_address, seq);
CREATE INDEX IF NOT EXISTS oncemq_outbox_groups ON oncemq_outbox (blocked_group, seq) WHERE blocked_group IS NOT NULL;
