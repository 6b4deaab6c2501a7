//! Decisions for a source on which the migration's login is no superuser, as on a hosted service.

const FORMER_POSTGRES: &str = "former_postgres";
/// PostgreSQL keeps whole segments of this size anyway.
const SEGMENT_BYTES: i64 = 16 << 20;

/// The name for the source's role `postgres` if the user has chosen none. It is no name that either server has, because an existing
/// role would gain the objects and grants.
#[must_use]
pub fn choose_former_role(taken: &[String]) -> String {
    let numbered = (2..=taken.len() + 1).map(|number| format!("{FORMER_POSTGRES}_{number}"));
    std::iter::once(FORMER_POSTGRES.to_owned()).chain(numbered).find(|name| !taken.contains(name)).unwrap_or_default()
}

/// Rounds an amount of WAL down by at most an eighth, and a small one to zero, so that it does not change the status all the time.
#[must_use]
pub fn round_wal_bytes(bytes: i64) -> i64 {
    if bytes < 4 * SEGMENT_BYTES {
        return 0;
    }
    let step = (1 << (bytes.ilog2() - 3)).max(SEGMENT_BYTES);
    bytes - bytes % step
}

/// How much of the first copy is done, in steps of five percent. The sizes only estimate that, so it never says 100.
#[must_use]
pub fn estimate_percent(bytes_here: i64, bytes_there: i64) -> i64 {
    (bytes_here.saturating_mul(20).checked_div(bytes_there).unwrap_or(0) * 5).clamp(0, 95)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_former_superuser_gets_a_name_that_nobody_has() {
        assert_eq!(choose_former_role(&[]), "former_postgres");
        assert_eq!(choose_former_role(&["former_postgres".into(), "former_postgres_2".into()]), "former_postgres_3");
    }

    #[test]
    fn figures_are_rounded_so_that_the_status_rests() {
        assert_eq!([-1, 63 << 20, 70 << 20, (1 << 30) + (127 << 20)].map(round_wal_bytes), [0, 0, 64 << 20, 1 << 30]);
        assert_eq!([(0, 0), (49, 100), (120, 100)].map(|(here, there)| estimate_percent(here, there)), [0, 45, 95]);
    }
}
