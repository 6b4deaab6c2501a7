//! The numbers that pgherd's readers take from PostgreSQL's C headers, each with the C expression that gives it. The test `headers`
//! compiles these expressions with the headers of every supported version. Other differences between versions are in `VersionLayout`.

use crate::wal::Cursor;

macro_rules! from_headers {
    ($($(#[$doc:meta])* $module:ident { $($name:ident: $type:ty = $value:expr => $expression:literal,)+ })+) => {
        $(
            $(#[$doc])*
            pub mod $module {
                $(pub const $name: $type = $value;)+
            }
        )+

        /// Each C expression, with the value that it must have in every version.
        #[allow(clippy::cast_lossless, reason = "usize has no lossless conversion")]
        pub const EXPRESSIONS: &[(&str, i128)] = &[$($(($expression, $module::$name as i128),)+)+];
    };
}

from_headers! {
    /// The header of a page of WAL (`xlog_internal.h`).
    wal_page {
        FLAGS_AT: usize = 2 => "offsetof(XLogPageHeaderData, xlp_info)",
        TIMELINE_AT: usize = 4 => "offsetof(XLogPageHeaderData, xlp_tli)",
        ADDRESS_AT: usize = 8 => "offsetof(XLogPageHeaderData, xlp_pageaddr)",
        REST_AT: usize = 16 => "offsetof(XLogPageHeaderData, xlp_rem_len)",
        SYSTEM_ID_AT: usize = 24 => "offsetof(XLogLongPageHeaderData, xlp_sysid)",
        SEGMENT_SIZE_AT: usize = 32 => "offsetof(XLogLongPageHeaderData, xlp_seg_size)",
        PAGE_SIZE_AT: usize = 36 => "offsetof(XLogLongPageHeaderData, xlp_xlog_blcksz)",
        SHORT_HEADER_BYTES: usize = 24 => "SizeOfXLogShortPHD",
        LONG_HEADER_BYTES: usize = 40 => "SizeOfXLogLongPHD",
        CONTINUES: u16 = 0x0001 => "XLP_FIRST_IS_CONTRECORD",
        LONG: u16 = 0x0002 => "XLP_LONG_HEADER",
    }
    /// The header of a WAL record, of its blocks, and of their images (`xlogrecord.h`).
    record {
        RECORD_BYTES: usize = 24 => "SizeOfXLogRecord",
        ALIGNMENT: usize = 8 => "MAXIMUM_ALIGNOF",
        LINK_AT: usize = 8 => "offsetof(XLogRecord, xl_prev)",
        INFO_AT: usize = 16 => "offsetof(XLogRecord, xl_info)",
        MANAGER_AT: usize = 17 => "offsetof(XLogRecord, xl_rmid)",
        CHECKSUM_AT: usize = 20 => "offsetof(XLogRecord, xl_crc)",
        OPERATION: u8 = 0xF0 => "XLR_RMGR_INFO_MASK",
        LAST_BLOCK_ID: u8 = 32 => "XLR_MAX_BLOCK_ID",
        TOP_TRANSACTION: u8 = 252 => "XLR_BLOCK_ID_TOPLEVEL_XID",
        ORIGIN: u8 = 253 => "XLR_BLOCK_ID_ORIGIN",
        LONG_DATA: u8 = 254 => "XLR_BLOCK_ID_DATA_LONG",
        SHORT_DATA: u8 = 255 => "XLR_BLOCK_ID_DATA_SHORT",
        FORK: u8 = 0x0F => "BKPBLOCK_FORK_MASK",
        HAS_IMAGE: u8 = 0x10 => "BKPBLOCK_HAS_IMAGE",
        SAME_FILE: u8 = 0x80 => "BKPBLOCK_SAME_REL",
        HAS_HOLE: u8 = 0x01 => "BKPIMAGE_HAS_HOLE",
        PGLZ: u8 = 0x04 => "BKPIMAGE_COMPRESS_PGLZ",
        LZ4: u8 = 0x08 => "BKPIMAGE_COMPRESS_LZ4",
        ZSTD: u8 = 0x10 => "BKPIMAGE_COMPRESS_ZSTD",
    }
    /// The resource managers (`rmgrlist.h`).
    manager {
        XLOG: u8 = 0 => "RM_XLOG_ID",
        TRANSACTION: u8 = 1 => "RM_XACT_ID",
        STORAGE: u8 = 2 => "RM_SMGR_ID",
        TABLESPACE: u8 = 5 => "RM_TBLSPC_ID",
        STANDBY: u8 = 8 => "RM_STANDBY_ID",
        HEAP2: u8 = 9 => "RM_HEAP2_ID",
        HEAP: u8 = 10 => "RM_HEAP_ID",
        BTREE: u8 = 11 => "RM_BTREE_ID",
        MESSAGE: u8 = 21 => "RM_LOGICALMSG_ID",
    }
    /// The records about the WAL itself (`pg_control.h`), and the records of the smaller managers.
    xlog {
        SHUTDOWN_CHECKPOINT: u8 = 0x00 => "XLOG_CHECKPOINT_SHUTDOWN",
        ONLINE_CHECKPOINT: u8 = 0x10 => "XLOG_CHECKPOINT_ONLINE",
        NEXT_OID: u8 = 0x30 => "XLOG_NEXTOID",
        SWITCH: u8 = 0x40 => "XLOG_SWITCH",
        RESTORE_POINT: u8 = 0x70 => "XLOG_RESTORE_POINT",
        END_OF_RECOVERY: u8 = 0x90 => "XLOG_END_OF_RECOVERY",
        HINT_IMAGE: u8 = 0xA0 => "XLOG_FPI_FOR_HINT",
        POINT_NAME_AT: usize = 8 => "offsetof(xl_restore_point, rp_name)",
        CREATE_TABLESPACE: u8 = 0x00 => "XLOG_TBLSPC_CREATE",
        TRUNCATE_FILE: u8 = 0x20 => "XLOG_SMGR_TRUNCATE",
        RUNNING_TRANSACTIONS: u8 = 0x10 => "XLOG_RUNNING_XACTS",
        LOGICAL_MESSAGE: u8 = 0x00 => "XLOG_LOGICAL_MESSAGE",
        MESSAGE_AT: usize = 24 => "offsetof(xl_logical_message, message)",
    }
    /// The records of transactions (`xact.h`).
    transaction {
        OPERATION: u8 = 0x70 => "XLOG_XACT_OPMASK",
        HAS_FLAGS: u8 = 0x80 => "XLOG_XACT_HAS_INFO",
        COMMIT: u8 = 0x00 => "XLOG_XACT_COMMIT",
        PREPARE: u8 = 0x10 => "XLOG_XACT_PREPARE",
        ABORT: u8 = 0x20 => "XLOG_XACT_ABORT",
        COMMIT_PREPARED: u8 = 0x30 => "XLOG_XACT_COMMIT_PREPARED",
        ABORT_PREPARED: u8 = 0x40 => "XLOG_XACT_ABORT_PREPARED",
        INVALIDATE: u8 = 0x60 => "XLOG_XACT_INVALIDATIONS",
        PREPARED_TIME_AT: usize = 16 => "offsetof(xl_xact_prepare, prepared_at)",
        DATABASE: u32 = 0x001 => "XACT_XINFO_HAS_DBINFO",
        SUBTRANSACTIONS: u32 = 0x002 => "XACT_XINFO_HAS_SUBXACTS",
        FILES: u32 = 0x004 => "XACT_XINFO_HAS_RELFILELOCATORS",
        INVALIDATIONS: u32 = 0x008 => "XACT_XINFO_HAS_INVALS",
        PREPARED: u32 = 0x010 => "XACT_XINFO_HAS_TWOPHASE",
        DROPPED_STATISTICS: u32 = 0x100 => "XACT_XINFO_HAS_DROPPED_STATS",
        DATABASE_BYTES: usize = 8 => "sizeof(xl_xact_dbinfo)",
        FILE_BYTES: usize = 12 => "sizeof(RelFileLocator)",
        INVALIDATION_BYTES: usize = 16 => "sizeof(SharedInvalidationMessage)",
        OF_DATABASE: u32 = 1 => "PGSTAT_KIND_DATABASE",
        OF_RELATION: u32 = 2 => "PGSTAT_KIND_RELATION",
    }
    /// The records that change rows (`heapam_xlog.h`).
    heap {
        OPERATION: u8 = 0x70 => "XLOG_HEAP_OPMASK",
        INIT_PAGE: u8 = 0x80 => "XLOG_HEAP_INIT_PAGE",
        INSERT: u8 = 0x00 => "XLOG_HEAP_INSERT",
        DELETE: u8 = 0x10 => "XLOG_HEAP_DELETE",
        UPDATE: u8 = 0x20 => "XLOG_HEAP_UPDATE",
        HOT_UPDATE: u8 = 0x40 => "XLOG_HEAP_HOT_UPDATE",
        IN_PLACE: u8 = 0x70 => "XLOG_HEAP_INPLACE",
        FIRST_CLEANUP: u8 = 0x10 => "XLOG_HEAP2_PRUNE_ON_ACCESS",
        LAST_CLEANUP: u8 = 0x40 => "XLOG_HEAP2_VISIBLE",
        INSERT_ROWS: u8 = 0x50 => "XLOG_HEAP2_MULTI_INSERT",
        NEW_COMMAND: u8 = 0x70 => "XLOG_HEAP2_NEW_CID",
        INSERTED_COUNT_AT: usize = 2 => "offsetof(xl_heap_multi_insert, ntuples)",
        DELETED_ITEM_AT: usize = 4 => "offsetof(xl_heap_delete, offnum)",
        DELETE_FLAGS_AT: usize = 7 => "offsetof(xl_heap_delete, flags)",
        IS_TAKEN_BACK: u8 = 0x08 => "XLH_DELETE_IS_SUPER",
        IS_PARTITION_MOVE: u8 = 0x10 => "XLH_DELETE_IS_PARTITION_MOVE",
        OLD_ITEM_AT: usize = 4 => "offsetof(xl_heap_update, old_offnum)",
        OLD_BITS_AT: usize = 6 => "offsetof(xl_heap_update, old_infobits_set)",
        UPDATE_FLAGS_AT: usize = 7 => "offsetof(xl_heap_update, flags)",
        NEW_ITEM_AT: usize = 12 => "offsetof(xl_heap_update, new_offnum)",
        KEYS_UPDATED: u8 = 0x10 => "XLHL_KEYS_UPDATED",
        PREFIX_FROM_OLD: u8 = 0x20 => "XLH_UPDATE_PREFIX_FROM_OLD",
        SUFFIX_FROM_OLD: u8 = 0x40 => "XLH_UPDATE_SUFFIX_FROM_OLD",
        LOGGED_OFFSET_AT: usize = 4 => "offsetof(xl_heap_header, t_hoff)",
    }
    /// A page of a table, and its rows (`bufpage.h`, `htup_details.h`).
    page {
        PAGE_BYTES: usize = 8192 => "BLCKSZ",
        ITEMS_END_AT: usize = 12 => "offsetof(PageHeaderData, pd_lower)",
        PAGE_HEADER_BYTES: usize = 24 => "SizeOfPageHeaderData",
        IN_USE: u32 = 1 => "LP_NORMAL",
        ENDED_BY_AT: usize = 4 => "offsetof(HeapTupleFields, t_xmax)",
        COLUMN_COUNT_AT: usize = 18 => "offsetof(HeapTupleHeaderData, t_infomask2)",
        COLUMN_COUNT: u16 = 0x07FF => "HEAP_NATTS_MASK",
        END_IS_INVALID: u16 = 0x0800 => "HEAP_XMAX_INVALID",
        ROW_HEADER_BYTES: usize = 23 => "SizeofHeapTupleHeader",
    }
    /// The OIDs and the columns of catalogs.
    catalog {
        FIRST_USER_OID: u32 = 16_384 => "FirstNormalObjectId",
        FIRST_CATALOG_OID: u32 = 826 => "DefaultAclRelationId",
        COLUMNS: u32 = 1249 => "AttributeRelationId",
        RELATIONS: u32 = 1259 => "RelationRelationId",
        DATABASES: u32 = 1262 => "DatabaseRelationId",
        DEPENDENCIES: u32 = 2608 => "DependRelationId",
        SCHEMAS: u32 = 2615 => "NamespaceRelationId",
        PUBLIC_SCHEMA: u32 = 2200 => "PG_PUBLIC_NAMESPACE",
        NAME_BYTES: usize = 64 => "NAMEDATALEN",
        SCHEMA_AT: usize = 68 => "offsetof(FormData_pg_class, relnamespace)",
        FILE_AT: usize = 88 => "offsetof(FormData_pg_class, relfilenode)",
        TABLESPACE_AT: usize = 92 => "offsetof(FormData_pg_class, reltablespace)",
        ROW_ESTIMATE_AT: usize = 100 => "offsetof(FormData_pg_class, reltuples)",
        BEFORE_IDENTITY_BYTES: usize = 10 => "BETWEEN(FormData_pg_class, relkind, relreplident)",
        LOCALE_PROVIDER_AT: usize = 76 => "offsetof(FormData_pg_database, datlocprovider)",
        CONNECTION_LIMIT_AT: usize = 80 => "offsetof(FormData_pg_database, datconnlimit)",
        INVALID_DATABASE: i32 = -2 => "DATCONNLIMIT_INVALID_DB",
        SCHEMA_COLUMNS: u16 = 4 => "Natts_pg_namespace",
        DEPENDENCY_COLUMNS: u16 = 7 => "Natts_pg_depend",
        REFERENCED_CATALOG_AT: usize = 12 => "offsetof(FormData_pg_depend, refclassid)",
        DEPENDENCY_KIND_AT: usize = 24 => "offsetof(FormData_pg_depend, deptype)",
    }
    /// The control file (`pg_control.h`), and the file `state` of a replication slot, which begins with four numbers (`slot.h`).
    control {
        POSITION_AT: usize = 32 => "offsetof(ControlFileData, checkPoint)",
        COPY_AT: usize = 40 => "offsetof(ControlFileData, checkPointCopy)",
        SAFE_BYTES: usize = 512 => "PG_CONTROL_MAX_SAFE_SIZE",
        SLOT_DATABASE_AT: usize = 80 => "16 + offsetof(ReplicationSlotPersistentData, database)",
        SLOT_RESTART_AT: usize = 96 => "16 + offsetof(ReplicationSlotPersistentData, restart_lsn)",
    }
}

/// The files of `pg_statistic` and `pg_statistic_ext_data`, with their indexes and TOAST tables.
pub const STATISTICS: [u32; 8] = [2619, 2696, 2840, 2841, 3429, 3430, 3431, 3433];

/// The flags of a page of WAL that differ between versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageFlags {
    /// After a crash, PostgreSQL has given up the record that should have continued on this page.
    pub overwrites_record: u16,
    /// All that a page can have.
    pub all: u16,
}

impl PageFlags {
    /// `XLOG_PAGE_MAGIC` of PostgreSQL 18. That number grows with each version.
    const MAGIC_OF_18: u16 = 0xD118;

    /// Chooses by the number with which the page begins. Up to version 18, the bit 0x04 is set on ordinary pages.
    #[must_use]
    pub fn of_page(page: &[u8]) -> Self {
        match Cursor(page).u16() {
            Some(magic) if magic > Self::MAGIC_OF_18 => Self { overwrites_record: 0x04, all: 0x07 },
            _ => Self { overwrites_record: 0x08, all: 0x0F },
        }
    }
}
