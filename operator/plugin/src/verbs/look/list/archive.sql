-- Has the primary send its newest WAL to the archive, and waits up to 30 seconds for that. The restore point gives the WAL a time.
-- Its record ends before its position, which may already be in the next segment.
SELECT lsn, pg_walfile_name(lsn - 1) AS segment, pg_switch_wal() FROM pg_create_restore_point('pgherd look') lsn \gset
SET pgherd.segment = :'segment';
DO $$
DECLARE
  segment text := current_setting('pgherd.segment');
  deadline timestamptz := clock_timestamp() + interval '30 seconds';
BEGIN
  -- A segment that is gone altogether was archived and recycled.
  WHILE clock_timestamp() < deadline
    AND pg_stat_file(format('pg_wal/archive_status/%s.done', segment), true) IS NULL
    AND (pg_stat_file('pg_wal/' || segment, true)).size IS NOT NULL
  LOOP
    PERFORM pg_sleep(0.05);
  END LOOP;
END $$;
SELECT jsonb_build_object('lsn', :'lsn', 'timeline', ('x' || left(:'segment', 8))::bit(32)::bigint);
