-- Written by release a900f03 (internal/databases/testdata/release). Never change this file.
-- From pg_dump --inserts, without its settings, comments and the name of the schema.
CREATE TABLE memsqs_outbox (
    id bigint NOT NULL,
    queue text NOT NULL,
    state text DEFAULT 'waiting'::text NOT NULL,
    created_at bigint NOT NULL,
    send_at bigint NOT NULL,
    unique_key text,
    taken boolean DEFAULT false NOT NULL,
    error text DEFAULT ''::text NOT NULL,
    size bigint NOT NULL,
    group_id text NOT NULL,
    deduplication_id text NOT NULL,
    delay bigint,
    trace_header text NOT NULL,
    attributes text NOT NULL,
    body text NOT NULL
);
CREATE TABLE memsqs_outbox_handled (
    handler text NOT NULL,
    message text NOT NULL,
    handled_at bigint NOT NULL
);
ALTER TABLE memsqs_outbox ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME memsqs_outbox_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE memsqs_outbox_leases (
    queue text NOT NULL,
    owner text NOT NULL,
    renewed_at bigint NOT NULL,
    duration bigint NOT NULL
);
CREATE TABLE memsqs_outbox_versions (
    version integer NOT NULL
);
INSERT INTO memsqs_outbox OVERRIDING SYSTEM VALUE VALUES (1, 'fifo', 'refused', 1798198564704536, 0, NULL, false, 'memsqs: invalid parameter value: the message has 1153 bytes with its attributes; it can have at most 1024', 1153, 'a', '', NULL, '', '{"outbox-id":{"type":"String","string":"1a2acfc9760-CJONLV5PYPKSJFHB6OMN3C2OND"}}', 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa');
INSERT INTO memsqs_outbox OVERRIDING SYSTEM VALUE VALUES (2, 'fifo', 'blocked', 1798198564708469, 0, NULL, false, '', 60, 'a', '', NULL, '', '{"outbox-id":{"type":"String","string":"1a2acfc9764-L6YH47F5D4NWOMTXKW4SK6JHJK"}}', 'blocked');
INSERT INTO memsqs_outbox OVERRIDING SYSTEM VALUE VALUES (4, 'q', 'waiting', 1798198564818688, 0, 'handled', false, '', 54, '', '', NULL, '', '{"outbox-id":{"type":"String","string":"9bd17ce41333f8d131c9f532c79b5e09"}}', 'handled');
INSERT INTO memsqs_outbox OVERRIDING SYSTEM VALUE VALUES (5, 'q', 'waiting', 1798198564822668, 221845392000000000, 'reminder', false, '', 52, '', '', NULL, '', '{"outbox-id":{"type":"String","string":"bfe2f7cde9d3ad46617c0e6595605353"}}', 'keyed');
INSERT INTO memsqs_outbox OVERRIDING SYSTEM VALUE VALUES (6, 'q', 'waiting', 1798198564830839, 0, NULL, false, '', 74, 'tenant', '', 60000000000, 'Root=1', '{"b":{"type":"Binary","binary":"AP8="},"outbox-id":{"type":"String","string":"1a2acfc97de-3VL5D2TIKHXGASAHWOFASTJLQ5"}}', 'waiting 😀');
INSERT INTO memsqs_outbox_handled VALUES ('once', '9bd17ce41333f8d131c9f532c79b5e09', 1798198564809337);
INSERT INTO memsqs_outbox_handled VALUES ('once', 'from another sender', 1798198564814951);
INSERT INTO memsqs_outbox_versions VALUES (1);
SELECT pg_catalog.setval('memsqs_outbox_id_seq', 6, true);
ALTER TABLE ONLY memsqs_outbox_handled
    ADD CONSTRAINT memsqs_outbox_handled_pkey PRIMARY KEY (handler, message);
ALTER TABLE ONLY memsqs_outbox_leases
    ADD CONSTRAINT memsqs_outbox_leases_pkey PRIMARY KEY (queue);
ALTER TABLE ONLY memsqs_outbox
    ADD CONSTRAINT memsqs_outbox_pkey PRIMARY KEY (id);
ALTER TABLE ONLY memsqs_outbox_versions
    ADD CONSTRAINT memsqs_outbox_versions_pkey PRIMARY KEY (version);
CREATE INDEX memsqs_outbox_blocked ON memsqs_outbox USING btree (queue, group_id) WHERE (state = 'blocked'::text);
CREATE INDEX memsqs_outbox_handled_at ON memsqs_outbox_handled USING btree (handled_at);
CREATE UNIQUE INDEX memsqs_outbox_key ON memsqs_outbox USING btree (unique_key) WHERE ((unique_key IS NOT NULL) AND (NOT taken));
CREATE INDEX memsqs_outbox_refused ON memsqs_outbox USING btree (queue, group_id) WHERE (state = 'refused'::text);
CREATE INDEX memsqs_outbox_waiting ON memsqs_outbox USING btree (queue, send_at, id) WHERE (state = 'waiting'::text);
