//! What the text of a statement tells about the tables and columns that it uses. It is no parser, so it errs towards telling nothing.

use super::tables::TableFigures;

/// The words and signs of a statement without literals, in lower case and without quotes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shape(Vec<String>);

/// How a statement uses a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    /// It asks for certain values.
    Searched,
    /// It asks for the values of another column.
    Joined,
    /// It takes the first rows in the column's order.
    First,
}

fn is_letter(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

impl Shape {
    /// Takes a statement that has passed [`super::text::scrub_statement`].
    #[must_use]
    pub fn new(statement: &str) -> Self {
        let (mut tokens, mut is_in_word) = (Vec::<String>::new(), false);
        for letter in statement.to_lowercase().chars() {
            match tokens.last_mut().filter(|_| is_in_word && is_letter(letter)) {
                Some(word) => word.push(letter),
                None if letter.is_whitespace() || letter == '"' => {}
                None => tokens.push(letter.into()),
            }
            is_in_word = is_letter(letter);
        }
        Self(tokens)
    }

    /// Its keywords and names.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str).filter(|token| token.starts_with(is_letter))
    }

    fn at(&self, place: Option<usize>) -> &str {
        place.and_then(|place| self.0.get(place)).map_or("", String::as_str)
    }

    /// Where this name begins, and where the token after it is.
    fn find(&self, name: &str) -> Vec<(usize, usize)> {
        let name = Self::new(name).0;
        let places = self.0.windows(name.len().max(1)).enumerate().filter(|(_, tokens)| *tokens == name);
        places.map(|(at, _)| (at, at + name.len())).collect()
    }

    pub(super) fn has(&self, words: &str) -> bool {
        !self.find(words).is_empty()
    }

    /// The word before the dot, if the name at this place has one.
    fn qualifier(&self, at: usize) -> Option<&str> {
        (self.at(at.checked_sub(1)) == ".").then(|| self.at(at.checked_sub(2)))
    }

    pub(super) fn names(&self, table: &TableFigures) -> bool {
        let is_its_schema = |schema: &str| table.table.schema.to_lowercase().ends_with(schema);
        self.find(&table.table.name).iter().any(|(at, _)| self.qualifier(*at).is_none_or(is_its_schema))
    }

    /// Whether it can read the table, by its name or through a view or a function.
    pub(super) fn reaches(&self, table: &TableFigures) -> bool {
        let reads = ["from", "update", "table"].iter().any(|word| self.has(word));
        reads && self.names(table) || table.layout.routes.iter().any(|route| self.has(route))
    }

    /// Whether it works on whole tables by its nature, or is pgherd's or PostgreSQL's own.
    pub(super) fn is_maintenance(&self) -> bool {
        let is_index = self.at(Some(0)) == "create" && self.has("index");
        is_index || matches!(self.at(Some(0)), "autovacuum" | "vacuum" | "analyze" | "reindex" | "cluster" | "copy")
    }

    pub(super) fn joins(&self) -> bool {
        self.has("join") || self.find("select").len() > 1
    }

    /// Without a condition or a limit, no index can spare it any row. The end of a long statement is missing.
    pub(super) fn takes_all_rows(&self) -> bool {
        !["where", "limit", "join", "..."].iter().any(|word| self.has(word))
    }

    /// Whether the statement may return far fewer rows than a sequential scan reads for it.
    pub(super) fn condenses_rows(&self) -> bool {
        let signs = ["where", "group by", "distinct", "count(", "sum(", "avg(", "min(", "max("];
        signs.iter().any(|words| self.has(words))
    }

    pub(super) fn deletes_from(&self, name: &str) -> bool {
        self.has("delete") && self.find(name).iter().any(|(at, _)| self.at(self.begin(*at).checked_sub(1)) == "from")
    }

    /// Where the name at this place begins with its qualifier.
    fn begin(&self, at: usize) -> usize {
        if self.qualifier(at).is_some() { at.saturating_sub(2) } else { at }
    }

    /// Whether this word stands for the table.
    fn is_name_of(&self, word: &str, table: &TableFigures) -> bool {
        let is_alias = |(_, after): &(usize, usize)| {
            self.at(Some(*after)) == word || self.at(Some(*after)) == "as" && self.at(Some(after + 1)) == word
        };
        let mut names = table.layout.routes.iter().chain([&table.table.name]);
        names.any(|name| name.to_lowercase() == word || self.find(name).iter().any(is_alias))
    }

    /// Whether it uses this column of the table in that way.
    pub(super) fn uses(&self, table: &TableFigures, column: &str, usage: Usage) -> bool {
        let conditions = self.0.iter().position(|token| token == "where" || token == "on").unwrap_or(usize::MAX);
        self.find(column).into_iter().any(|(at, after)| {
            let (begin, next) = (self.begin(at), [0, 1, 2].map(|step| self.at(Some(after + step))));
            let before = [2, 1].map(|step| self.at(begin.checked_sub(step)));
            let is_used = match usage {
                Usage::Searched => at > conditions && matches!(next, ["=", "?" | "any", _] | ["in", "(", "?"]),
                Usage::Joined => {
                    let is_left = next[0] == "=" && next[2] == ".";
                    at > conditions && (is_left || before[1] == "=" && before[0].starts_with(is_letter))
                }
                Usage::First => before == ["order", "by"] && self.has("limit") && !self.has("offset") && !self.joins(),
            };
            is_used && self.qualifier(at).is_none_or(|word| self.is_name_of(word, table))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::tables::TableName;

    fn items() -> TableFigures {
        let table = TableName { schema: "public".into(), name: "Items".into(), ..TableName::default() };
        TableFigures { table, ..TableFigures::default() }
    }

    #[test]
    fn a_table_is_reached_only_by_its_whole_name_in_its_own_schema() {
        let reaches = |statement| Shape::new(statement).reaches(&items());
        assert!(reaches("SELECT FROM public.\"Items\"") && reaches("UPDATE items SET a = ?"));
        assert!(
            !["SELECT FROM items_2", "SELECT FROM old.items", "INSERT INTO items VALUES (?)"].into_iter().any(reaches)
        );
    }

    #[test]
    fn a_column_counts_only_in_a_condition_on_its_own_table() {
        let list = |statement| {
            let shape = Shape::new(statement);
            [Usage::Searched, Usage::Joined, Usage::First].map(|usage| shape.uses(&items(), "code", usage))
        };
        assert_eq!(list("SELECT FROM items AS i WHERE i.code IN (?)"), [true, false, false]);
        assert_eq!(list("SELECT FROM orders o JOIN items i ON o.id = i.code WHERE o.code = ?"), [false, true, false]);
        assert_eq!(list("SELECT FROM items ORDER BY code DESC LIMIT ?"), [false, false, true]);
        assert_eq!(list("UPDATE items SET code = ? WHERE code >= ? OR code <> ?"), [false; 3]);
    }
}
