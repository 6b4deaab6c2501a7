-- The list without its header, in the format of pgherd_core::postgres::buffered_pages.
SELECT (SELECT int4send(setting::int4) FROM pg_settings WHERE name = 'shared_buffers')
    || coalesce(string_agg(
        oidsend(space) || oidsend(database) || oidsend(file_node) || int4send(fork) || int4send(extent) || int8send(pages), ''
    ), '')
FROM (
    SELECT space, database, file_node, fork, (page / 64)::int4 AS extent, bit_or(1::int8 << (page % 64)::int4) AS pages
    FROM pg_pgherd.list_buffers()
        AS buffer (id int4, file_node oid, space oid, database oid, fork int2, page int8, is_dirty bool, uses int2, pins int4)
    WHERE file_node IS NOT NULL
    GROUP BY 1, 2, 3, 4, 5
    ORDER BY count(*) DESC
    LIMIT $1
) AS extents
