//! Recognises an `ALTER TABLE` that fills a new column with values that depend on the server.

/// Functions that give each server another result. A column's name is not followed by `(`.
const FUNCTIONS: &str = "UUID UUID_SHORT UUID_V4 UUID_V7 SYS_GUID RAND RANDOM_BYTES SYSDATE \
    ENCRYPT NEXTVAL LASTVAL USER SESSION_USER SYSTEM_USER VERSION";
const KEYWORDS: &str = "CURRENT_USER CURRENT_ROLE NEXT PREVIOUS @";
/// The log has the statement's time, but not the zone of the primary's machine.
const TIME_FUNCTIONS: &str = "NOW CURDATE CURTIME FROM_UNIXTIME";
const TIME_KEYWORDS: &str = "CURRENT_TIMESTAMP CURRENT_DATE CURRENT_TIME LOCALTIME LOCALTIMESTAMP";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fill {
    /// The values differ if the machines' time zones do.
    LocalTime,
    Unrepeatable,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct NewColumns {
    pub(super) database: String,
    pub(super) table: String,
    pub(super) fill: Fill,
}

impl NewColumns {
    /// `database` is the session's.
    pub(super) fn parse(database: &str, statement: &str) -> Option<NewColumns> {
        let tokens = tokens(statement);
        // `SET STATEMENT … FOR` may come first.
        tokens.first().filter(|it| it.is_one_of("ALTER SET"))?;
        let mut rest = &tokens[tokens.iter().position(|it| it.is_one_of("ALTER"))?..];
        while rest.first()?.is_one_of("ALTER ONLINE IGNORE") {
            rest = &rest[1..];
        }
        rest.first().filter(|it| it.is_one_of("TABLE"))?;
        let rest = &rest[if rest.get(1)?.is_one_of("IF") { 3 } else { 1 }.min(rest.len())..];
        let (database, table, rest) = match rest {
            [database, dot, table, rest @ ..] if dot.is_one_of(".") => (database.text, table, rest),
            [table, rest @ ..] => (database, table, rest),
            [] => return None,
        };

        let mut depth = 0;
        let clauses = rest.split(|token| {
            depth += i32::from(token.is_one_of("(")) - i32::from(token.is_one_of(")"));
            depth == 0 && token.is_one_of(",")
        });
        let fill = clauses.filter_map(fill_of).max()?;
        let name = |text: &str| text.replace("``", "`");
        Some(NewColumns { database: name(database), table: name(table.text), fill })
    }
}

/// Other clauses than `ADD` leave the existing rows alone.
fn fill_of(clause: &[Token<'_>]) -> Option<Fill> {
    let added = &clause[clause.iter().position(|it| it.is_one_of("ADD"))?..];
    let (kind, default) = added.split_at(added.iter().position(|it| it.is_one_of("DEFAULT"))?);
    let uses = |functions, keywords| {
        default.iter().any(|it| it.is_one_of(keywords))
            || default.array_windows().any(|[a, b]| a.is_one_of(functions) && b.is_one_of("("))
    };
    // A `TIMESTAMP` is stored in UTC.
    let is_utc = kind.iter().skip(2).any(|it| it.is_one_of("TIMESTAMP"))
        && !added.iter().any(|it| it.is_one_of("DATETIME DATE TIME"));
    match uses(FUNCTIONS, KEYWORDS) {
        true => Some(Fill::Unrepeatable),
        false => (uses(TIME_FUNCTIONS, TIME_KEYWORDS) && !is_utc).then_some(Fill::LocalTime),
    }
}

struct Token<'a> {
    text: &'a str,
    is_quoted: bool,
}

impl Token<'_> {
    fn is_one_of(&self, words: &str) -> bool {
        !self.is_quoted && words.split(' ').any(|word| word.eq_ignore_ascii_case(self.text))
    }
}

/// Words, quoted texts and signs, without the comments.
fn tokens(statement: &str) -> Vec<Token<'_>> {
    let is_letter = |it: char| it.is_ascii_alphanumeric() || "_$".contains(it) || !it.is_ascii();
    let (mut tokens, mut rest) = (Vec::new(), statement.trim_start());
    while let Some(first) = rest.chars().next() {
        let after = |end: &str| rest.split_once(end).map_or("", |(_, after)| after);
        rest = if let Some(code) = rest.strip_prefix("/*!").or(rest.strip_prefix("/*M!")) {
            code.trim_start_matches(|it: char| it.is_ascii_digit())
        } else if rest.starts_with("/*") || rest.starts_with("*/") {
            after("*/")
        } else if first == '#' || rest.starts_with("-- ") {
            after("\n")
        } else if matches!(first, '\'' | '"' | '`') {
            let (text, after) = split_quoted(&rest[1..], first);
            tokens.push(Token { text, is_quoted: true });
            after
        } else {
            let word = rest.find(|it| !is_letter(it)).unwrap_or(rest.len());
            let (text, after) = rest.split_at(word.max(first.len_utf8()));
            tokens.push(Token { text, is_quoted: false });
            after
        }
        .trim_start();
    }
    tokens
}

/// Returns what comes before and after the closing quote.
fn split_quoted(text: &str, quote: char) -> (&str, &str) {
    let mut chars = text.char_indices().peekable();
    while let Some((at, found)) = chars.next() {
        if found == '\\' && quote != '`' {
            chars.next();
        } else if found == quote && chars.next_if(|(_, next)| *next == quote).is_none() {
            return (&text[..at], &text[at + 1..]);
        }
    }
    (text, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_column_with_an_unrepeatable_default_counts() {
        let (always, by_zone) = (Some(Fill::Unrepeatable), Some(Fill::LocalTime));
        for (change, fill) in [
            ("ADD uuid UUID, ADD user INT DEFAULT 7 AFTER version", None),
            ("ADD a TEXT DEFAULT 'it\\'s ''UUID()' COMMENT \"RAND()\" /* UUID() */", None),
            ("ADD a INT DEFAULT 1, ALTER id SET DEFAULT UUID()", None),
            ("MODIFY id UUID DEFAULT UUID()", None),
            ("ADD at TIMESTAMP DEFAULT CURRENT_TIMESTAMP", None),
            ("ADD timestamp DATETIME(6) DEFAULT NOW(6)", by_zone),
            ("ADD id CHAR(36) NOT NULL DEFAULT UUID()", always),
            ("DROP a, add column id binary(16) default (unhex(replace(uuid (), '-', '')))", always),
            ("ADD (a INT, b DOUBLE DEFAULT /*!100200 RAND() */)", always),
            ("ADD a INT DEFAULT NEXT VALUE FOR s", always),
            ("ADD a TEXT DEFAULT @@hostname", always),
        ] {
            let found = NewColumns::parse("shop", &format!("ALTER TABLE t {change}"));
            assert_eq!(found.map(|it| it.fill), fill, "{change}");
        }
        for other in ["", "ALTER", "ALTER TABLE IF", "CREATE TABLE t (id UUID DEFAULT UUID())"] {
            assert_eq!(NewColumns::parse("shop", other), None, "{other}");
        }
    }

    #[test]
    fn the_table_is_found_in_every_spelling() {
        for (beginning, database, table) in [
            ("/* tool */ alter online table Grüße", "shop", "Grüße"),
            ("SET STATEMENT lock_wait_timeout=1 FOR ALTER TABLE IF EXISTS a.`b``c`", "a", "b`c"),
        ] {
            let statement = format!("{beginning} ADD id UUID DEFAULT UUID()");
            let found = NewColumns::parse("shop", &statement).expect("a column");
            assert_eq!((&*found.database, &*found.table), (database, table));
        }
    }
}
