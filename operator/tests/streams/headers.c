/* Prints the value of each expression that headers.rs puts into expressions.inc, by the headers of one version of PostgreSQL. */
#include "postgres.h"

#include "access/heapam_xlog.h"
#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xlog_internal.h"
#include "catalog/pg_attribute.h"
#include "catalog/pg_class.h"
#include "catalog/pg_control.h"
#include "catalog/pg_database.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "catalog/storage_xlog.h"
#include "commands/tablespace.h"
#include "pgstat.h"
#include "replication/message.h"
#include "replication/slot.h"
#include "storage/checksum.h"
#include "storage/checksum_impl.h"
#include "storage/sinval.h"
#include "storage/standbydefs.h"

/* These declarations become a list of the OIDs of TOAST tables and their indexes. */
#undef DECLARE_TOAST
#define DECLARE_TOAST(name, table, index) enum { name##_toast = table, name##_toast_index = index }
#include "catalog/pg_statistic.h"
#include "catalog/pg_statistic_ext_data.h"

/* Earlier versions have other names for the same things. */
#if PG_VERSION_NUM < 160000
#define RelFileLocator RelFileNode
#define XACT_XINFO_HAS_RELFILELOCATORS XACT_XINFO_HAS_RELFILENODES
#define dbOid dbNode
#define relNumber relNode
#endif
#if PG_VERSION_NUM < 170000
#define XLOG_HEAP2_PRUNE_ON_ACCESS XLOG_HEAP2_PRUNE
#endif
#if PG_VERSION_NUM < 180000
#define objid_lo objoid
#endif
/* Version 19 writes this record no more, and leaves its number unused. */
#if PG_VERSION_NUM >= 190000
#define XLOG_HEAP2_VISIBLE (XLOG_HEAP2_PRUNE_VACUUM_CLEANUP + 0x10)
#endif

/* The bytes between two fields. */
#define BETWEEN(type, first, second) (offsetof(type, second) - offsetof(type, first) - sizeof(((type *) 0)->first))

/* Bit fields have no offset. */
static uint32 pack_item(unsigned at, unsigned state, unsigned bytes)
{
	union { ItemIdData item; uint32 bits; } both = {.item = {.lp_off = at, .lp_flags = state, .lp_len = bytes}};
	return both.bits;
}

static int checksum_of_pattern(BlockNumber block)
{
	static PGAlignedBlock page;
	for (int at = 0; at < BLCKSZ; at++)
		page.data[at] = (char) (at % 251);
	return pg_checksum_page(page.data, block);
}

/* PostgreSQL replaces this function by one that is not linked here. */
#undef printf

int main(void)
{
#define SHOW(...) printf("%lld\n", (long long) (__VA_ARGS__));
#include "expressions.inc"
	return 0;
}
