SET jit = off;
-- The rows stay in memory, where they take less than 2% of the buffers' size.
SELECT set_config('work_mem', greatest(4096, setting::int8 / 8)::text, false),
    -- The listing gets ten seconds, and about half a second more for each GiB of buffers.
    set_config('statement_timeout', (10000 + setting::int8 / 256)::text, false)
FROM pg_settings WHERE name = 'shared_buffers';
