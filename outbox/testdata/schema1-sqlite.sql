-- Written by release a900f03 (internal/databases/testdata/release). Never change this file.
PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE memsqs_outbox (
	id               INTEGER PRIMARY KEY AUTOINCREMENT, -- never used again
	queue            TEXT NOT NULL,
	-- waiting, refused by the queue, or blocked by a refused message of its group
	state            TEXT NOT NULL DEFAULT 'waiting',
	created_at       INTEGER NOT NULL,
	send_at          INTEGER NOT NULL, -- 0 means at once
	unique_key       TEXT,
	taken            BOOLEAN NOT NULL DEFAULT FALSE, -- it is too late to cancel unique_key
	error            TEXT NOT NULL DEFAULT '', -- why the queue has refused it
	size             INTEGER NOT NULL, -- bytes
	group_id         TEXT NOT NULL,
	deduplication_id TEXT NOT NULL,
	delay            INTEGER, -- nanoseconds
	trace_header     TEXT NOT NULL,
	attributes       TEXT NOT NULL, -- JSON
	body             TEXT NOT NULL
);
INSERT INTO memsqs_outbox VALUES(1,'fifo','refused',1798198564003459,0,NULL,0,'memsqs: invalid parameter value: the message has 1153 bytes with its attributes; it can have at most 1024',1153,'a','',NULL,'','{"outbox-id":{"type":"String","string":"1a2acfc94a3-F4U7IPR5IBLIZFFGKAHPXJUYIP"}}','aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa');
INSERT INTO memsqs_outbox VALUES(2,'fifo','blocked',1798198564022718,0,NULL,0,'',60,'a','',NULL,'','{"outbox-id":{"type":"String","string":"1a2acfc94b6-NAVGO3FIDU5IW6YA4PGQGY3EZ6"}}','blocked');
INSERT INTO memsqs_outbox VALUES(4,'q','waiting',1798198564286665,0,'handled',0,'',54,'','',NULL,'','{"outbox-id":{"type":"String","string":"9bd17ce41333f8d131c9f532c79b5e09"}}','handled');
INSERT INTO memsqs_outbox VALUES(5,'q','waiting',1798198564318738,221845392000000000,'reminder',0,'',52,'','',NULL,'','{"outbox-id":{"type":"String","string":"bfe2f7cde9d3ad46617c0e6595605353"}}','keyed');
INSERT INTO memsqs_outbox VALUES(6,'q','waiting',1798198564340824,0,NULL,0,'',74,'tenant','',60000000000,'Root=1','{"b":{"type":"Binary","binary":"AP8="},"outbox-id":{"type":"String","string":"1a2acfc95f4-P7BSXAHNI7R7QIIKYY4H7275GR"}}','waiting 😀');
CREATE TABLE memsqs_outbox_leases (
	queue      TEXT NOT NULL PRIMARY KEY,
	owner      TEXT NOT NULL,
	renewed_at INTEGER NOT NULL,
	duration   INTEGER NOT NULL -- microseconds
);
CREATE TABLE memsqs_outbox_handled (
	handler    TEXT NOT NULL,
	message    TEXT NOT NULL,
	handled_at INTEGER NOT NULL,
	PRIMARY KEY (handler, message)
) WITHOUT ROWID;
INSERT INTO memsqs_outbox_handled VALUES('once','9bd17ce41333f8d131c9f532c79b5e09',1798198564246799);
INSERT INTO memsqs_outbox_handled VALUES('once','from another sender',1798198564266798);
CREATE TABLE memsqs_outbox_versions (version INTEGER NOT NULL PRIMARY KEY);
INSERT INTO memsqs_outbox_versions VALUES(1);
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('memsqs_outbox',6);
CREATE INDEX memsqs_outbox_waiting ON memsqs_outbox (queue, send_at, id)
	WHERE state = 'waiting';
CREATE INDEX memsqs_outbox_refused ON memsqs_outbox (queue, group_id)
	WHERE state = 'refused';
CREATE INDEX memsqs_outbox_blocked ON memsqs_outbox (queue, group_id)
	WHERE state = 'blocked';
CREATE UNIQUE INDEX memsqs_outbox_key ON memsqs_outbox (unique_key)
	WHERE unique_key IS NOT NULL AND NOT taken;
CREATE INDEX memsqs_outbox_handled_at ON memsqs_outbox_handled (handled_at);
COMMIT;
