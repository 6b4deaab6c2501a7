//! SQL with which a superuser's transaction runs statements with the rights of an object's owner. `sandbox.sql` explains how.

/// Creates the schema `pgherd_rescue` with the function `run_as`. It must run inside a transaction.
pub const OPEN: &str = include_str!("sandbox.sql");

/// Removes that schema. It must run before the commit.
pub const CLOSE: &str = "DROP SCHEMA pgherd_rescue CASCADE; DO $$ BEGIN \
    IF to_regnamespace(current_setting('pgherd.renamed_schema')) IS NOT NULL THEN \
      EXECUTE format('ALTER SCHEMA %I RENAME TO pgherd_rescue', current_setting('pgherd.renamed_schema')); \
    END IF; END $$;";
