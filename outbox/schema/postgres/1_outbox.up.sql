-- Version 1 of the tables of github.com/memsqs/memsqs/outbox.
-- Times are microseconds since 1970.

-- The messages that are not safe in their queues yet.
CREATE TABLE IF NOT EXISTS memsqs_outbox (
	id               BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	queue            TEXT NOT NULL,
	-- waiting, refused by the queue, or blocked by a refused message of its group
	state            TEXT NOT NULL DEFAULT 'waiting',
	created_at       BIGINT NOT NULL,
	send_at          BIGINT NOT NULL, -- 0 means at once
	unique_key       TEXT,
	taken            BOOLEAN NOT NULL DEFAULT FALSE, -- it is too late to cancel unique_key
	error            TEXT NOT NULL DEFAULT '', -- why the queue has refused it
	size             BIGINT NOT NULL, -- bytes
	group_id         TEXT NOT NULL,
	deduplication_id TEXT NOT NULL,
	delay            BIGINT, -- nanoseconds
	trace_header     TEXT NOT NULL,
	attributes       TEXT NOT NULL, -- JSON
	body             TEXT NOT NULL
);
CREATE INDEX IF NOT EXISTS memsqs_outbox_waiting ON memsqs_outbox (queue, send_at, id)
	WHERE state = 'waiting';
CREATE INDEX IF NOT EXISTS memsqs_outbox_refused ON memsqs_outbox (queue, group_id)
	WHERE state = 'refused';
CREATE INDEX IF NOT EXISTS memsqs_outbox_blocked ON memsqs_outbox (queue, group_id)
	WHERE state = 'blocked';
CREATE UNIQUE INDEX IF NOT EXISTS memsqs_outbox_key ON memsqs_outbox (unique_key)
	WHERE unique_key IS NOT NULL AND NOT taken;

-- Which process sends to a queue.
CREATE TABLE IF NOT EXISTS memsqs_outbox_leases (
	queue      TEXT NOT NULL PRIMARY KEY,
	owner      TEXT NOT NULL,
	renewed_at BIGINT NOT NULL,
	duration   BIGINT NOT NULL -- microseconds
);

-- The messages that have taken effect.
CREATE TABLE IF NOT EXISTS memsqs_outbox_handled (
	handler    TEXT NOT NULL,
	message    TEXT NOT NULL,
	handled_at BIGINT NOT NULL,
	PRIMARY KEY (handler, message)
);
CREATE INDEX IF NOT EXISTS memsqs_outbox_handled_at ON memsqs_outbox_handled (handled_at);

CREATE TABLE IF NOT EXISTS memsqs_outbox_versions (version INTEGER NOT NULL PRIMARY KEY);
INSERT INTO memsqs_outbox_versions VALUES (1) ON CONFLICT DO NOTHING;
