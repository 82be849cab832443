-- liquibase formatted sql
-- changeset oncemq:tables runOnChange:true

-- The tables of OncemQ's inbox and outbox. This script changes nothing if they exist.
CREATE TABLE IF NOT EXISTS oncemq_inbox (
    consumer VARBINARY(255) NOT NULL,
    id VARBINARY(255) NOT NULL,
    handled_at BIGINT NOT NULL,
    PRIMARY KEY (consumer, id),
    INDEX oncemq_inbox_age (consumer, handled_at)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS oncemq_outbox (
    seq BIGINT AUTO_INCREMENT PRIMARY KEY,
    order_key BIGINT NOT NULL,
    message LONGBLOB NOT NULL,
    added_at BIGINT NOT NULL DEFAULT (TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000),
    blocked_address VARBINARY(255) NOT NULL DEFAULT '',
    blocked_reason VARBINARY(255) NOT NULL DEFAULT '',
    blocked_group BIGINT,
    INDEX oncemq_outbox_blocked (blocked_address, seq),
    INDEX oncemq_outbox_groups (blocked_group, seq)
) ENGINE=InnoDB;

-- One row for the relays' lock, and 65,536 for the locks of groups.
CREATE TABLE IF NOT EXISTS oncemq_outbox_locks (slot INT PRIMARY KEY) ENGINE=InnoDB
WITH RECURSIVE bytes (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM bytes WHERE n < 255)
SELECT -1 AS slot UNION ALL SELECT a.n * 256 + b.n FROM bytes AS a, bytes AS b ORDER BY slot;
