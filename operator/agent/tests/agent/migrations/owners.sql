-- PostgreSQL calls this function while it creates the objects below. It fails if it can become a superuser.
CREATE FUNCTION refuse_superuser(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  IF current_setting('application_name') <> 'psql' THEN
    PERFORM set_config('role', 'postgres', true);
    RAISE 'the owner''s code could become the superuser';
  END IF;
  RETURN n;
EXCEPTION WHEN insufficient_privilege THEN
  RETURN n;
END $$;
CREATE DOMAIN checked AS int CHECK (refuse_superuser(VALUE) > 0);
CREATE UNLOGGED TABLE folded (id int PRIMARY KEY, n int GENERATED ALWAYS AS (id + refuse_superuser(1)) STORED);
CREATE INDEX ON folded ((id + refuse_superuser(1)));
ALTER TABLE folded ADD CHECK (id <> ALL ('{1}'::checked[])) NOT VALID;
CREATE VIEW parsed AS SELECT '{1}'::checked[];
CREATE FUNCTION with_default(checked[] DEFAULT '{1}') RETURNS text RETURN '$pgherd$ é \';
CREATE AGGREGATE with_state(checked) (sfunc = array_append, stype = checked[], initcond = '{1}');
CREATE TABLE notes_on_pgherd_migration (id int PRIMARY KEY);

-- The owners could not have created these objects themselves.
RESET ROLE;
CREATE ROLE crm;
CREATE SCHEMA closed;
GRANT USAGE ON SCHEMA closed TO crm;
CREATE EXTENSION postgres_fdw SCHEMA closed;
CREATE EXTENSION file_fdw SCHEMA closed;
CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE closed.remote (id int) SERVER far;
CREATE FOREIGN TABLE closed.file (line text) SERVER files OPTIONS (filename '/dev/null');
CREATE TABLE closed.parent (id int PRIMARY KEY, note int REFERENCES notes_on_pgherd_migration) PARTITION BY LIST (id);
CREATE TABLE closed.part PARTITION OF closed.parent DEFAULT;
CREATE TABLE closed.heir (PRIMARY KEY (id), other int REFERENCES closed.parent) INHERITS (notes_on_pgherd_migration);
CREATE STATISTICS closed.pairs ON id, note FROM closed.parent;
CREATE FUNCTION closed.inside(text) RETURNS int LANGUAGE internal STRICT AS 'textlen';
CREATE FUNCTION closed.tight() RETURNS int LEAKPROOF RETURN 1;
CREATE FUNCTION closed.quiet(int DEFAULT 1) RETURNS int SET log_statement = none SET shop.mode = 1 RETURN 1;
ALTER TABLE closed.parent OWNER TO app;
CREATE INDEX ON closed.parent (note);
CREATE TRIGGER calm BEFORE UPDATE ON closed.parent FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
SELECT format('ALTER %s OWNER TO crm', object) FROM unnest(ARRAY[
  'TABLE closed.remote', 'TABLE closed.file', 'TABLE closed.part', 'TABLE closed.heir', 'STATISTICS closed.pairs', 'FUNCTION closed.inside',
  'FUNCTION closed.tight', 'FUNCTION closed.quiet'
]) object \gexec
