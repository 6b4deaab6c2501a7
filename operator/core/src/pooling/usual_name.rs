//! The `application_name` that most transactions of a pooler have.
//!
//! `RESET ALL` clears that name, and PgBouncer needs a round trip to set it again for the next client. That costs as much as the reset
//! itself. So the reset sets the name that the next client most likely has. A wrong guess does no harm: PgBouncer then sets the right one.

/// A name is chosen once it is so many samples ahead of all others together.
const LEAD: u32 = 8;
/// PostgreSQL cuts a longer name.
const MAX_LENGTH: usize = 63;

/// A vote that needs no more memory for many names than for one.
#[derive(Debug, Default)]
pub struct NameVote {
    candidate: String,
    lead: u32,
}

impl NameVote {
    /// Counts the name of one running transaction. Returns it if it is the usual one. A name that would need escaping counts as empty,
    /// because any client can choose its name, and the reset runs in the sessions of all roles.
    pub fn count(&mut self, name: &str) -> Option<&str> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || " -_.:/@()[]+,=".contains(letter);
        let name = if name.len() <= MAX_LENGTH && name.chars().all(is_plain) { name } else { "" };
        if self.lead == 0 {
            name.clone_into(&mut self.candidate);
        }
        self.lead = if self.candidate == name { LEAD.min(self.lead + 1) } else { self.lead - 1 };
        (self.lead == LEAD).then_some(&self.candidate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn elect(names: &[&str]) -> Option<String> {
        let mut vote = NameVote::default();
        names.iter().cycle().take(100).filter_map(|name| vote.count(name).map(str::to_owned)).last()
    }

    #[test]
    fn only_the_plain_name_of_a_clear_majority_is_chosen() {
        assert_eq!(
            elect(&["psql", "PostgreSQL JDBC Driver", "PostgreSQL JDBC Driver"]).unwrap(),
            "PostgreSQL JDBC Driver"
        );
        assert_eq!(elect(&["shop", "wiki"]), None);
        for odd in ["x'; DROP TABLE t; --", "back\\slash", "two\nlines", "größe"] {
            assert_eq!(elect(&[odd]).unwrap(), "");
        }
    }
}
