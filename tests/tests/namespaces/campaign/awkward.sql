-- Objects that a copy or a promotion of PostgreSQL could get wrong.
CREATE SCHEMA "odd näme";
CREATE TYPE mood AS ENUM ('b', 'ä');
CREATE TABLE kinds (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mood mood, span tstzrange, doc jsonb,
    body text, twice int GENERATED ALWAYS AS (2 * id) STORED, EXCLUDE USING gist (span WITH &&));
INSERT INTO kinds (mood, span, doc, body)
    SELECT 'ä', '[2020-01-01,)', '{"a": "😀"}', string_agg(md5(n::text), '')
    FROM generate_series(1, 30000) AS n;
CREATE INDEX ON kinds USING gin (doc);
CREATE INDEX ON kinds USING hash (body);

CREATE TABLE "odd näme"."a""b" (n int) PARTITION BY HASH (n);
CREATE TABLE even PARTITION OF "odd näme"."a""b" FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE odd PARTITION OF "odd näme"."a""b" FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO "odd näme"."a""b" SELECT generate_series(1, 99);
CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM "odd näme"."a""b";
CREATE UNLOGGED TABLE sessions AS SELECT generate_series(1, 99) AS n;
SELECT lo_from_bytea(4711, '\x00ff27');

-- Each row of the client also changes a sequence and a second table.
CREATE TABLE audit (id bigserial PRIMARY KEY, n bigint);
CREATE FUNCTION audit() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql
    AS 'BEGIN INSERT INTO public.audit (n) VALUES (NEW.n); RETURN NEW; END';
CREATE TRIGGER audit AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION audit();

CREATE TABLE bulk (data text);
CREATE DATABASE "no tables" TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C';
ALTER DATABASE "no tables" ALLOW_CONNECTIONS false;
ALTER ROLE client SET statement_timeout = '1min';
