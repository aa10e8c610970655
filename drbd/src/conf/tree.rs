//! Parses tokens into sections and statements, and follows includes.

use crm_collections::SortedSet;
use std::fmt;

use super::finding::{Finding, Harm, Place, Severity, SyntaxError};
use super::lex::{Lexer, Token, Word};
use crate::clip;

/// `keyword words... { items }`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    /// `resource`, `on`, `net`, ...
    pub keyword: String,
    /// What follows it.
    pub words: Vec<Word>,
    /// What is inside.
    pub items: Vec<Item>,
    /// Where it begins.
    pub place: Place,
}

/// `keyword words...;`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The option.
    pub keyword: String,
    /// Its values.
    pub words: Vec<Word>,
    /// Where it begins.
    pub place: Place,
}

/// An element of a file or section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// With braces.
    Section(Section),
    /// With a semicolon.
    Statement(Statement),
}

/// Finds the files that an `include` names.
pub trait Source {
    /// Names and bytes of the files that match `pattern`, which appears in the file `from`. A pattern with a wildcard may match nothing.
    ///
    /// # Errors Why one cannot be read.
    fn include(&mut self, pattern: &str, from: &str) -> Result<Vec<(String, Vec<u8>)>, String>;
}

/// For texts that stand alone: an `include` in them is an error.
impl Source for () {
    fn include(&mut self, _: &str, _: &str) -> Result<Vec<(String, Vec<u8>)>, String> {
        Err("no other file can be read here".to_owned())
    }
}

/// A file with all included files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree {
    /// The items, in reading order.
    pub items: Vec<Item>,
    /// Files that DRBD's tools reject or misread because of their encoding or line endings.
    pub faults: Vec<Finding>,
}

/// Reads a file and all included files.
///
/// # Errors A syntax error, or a missing file.
pub fn parse(file: &str, bytes: &[u8], source: &mut dyn Source) -> Result<Tree, SyntaxError> {
    let mut reader = Reader { source, tree: Tree::default(), seen: SortedSet::new() };
    reader.file(file, bytes, 0)?;
    Ok(reader.tree)
}

struct Reader<'a> {
    source: &'a mut dyn Source,
    tree: Tree,
    /// The files that were already read, and are not read again.
    seen: SortedSet<String>,
}

impl Reader<'_> {
    fn file(&mut self, file: &str, bytes: &[u8], depth: usize) -> Result<(), SyntaxError> {
        let text = crm_text::decode(bytes);
        let mut parser = Parser { lexer: Lexer::new(file, &text), open: Vec::new(), astray: None };
        if bytes.len() > MOST_TEXT {
            return Err(parser.lexer.error(format!("more than {MOST_TEXT} bytes")));
        }
        if !self.seen.insert(file.to_owned()) {
            return Ok(());
        }
        if self.seen.len() > MOST_FILES || depth > DEEPEST {
            return Err(parser.lexer.error("too many files, or includes are nested too deeply"));
        }
        self.check_encoding(bytes, &parser.lexer.place);
        while let Some(item) = parser.item()? {
            match item {
                Item::Statement(statement) if statement.keyword == "include" => {
                    self.include(&statement, depth)?;
                }
                item => self.tree.items.push(item),
            }
        }
        Ok(())
    }

    fn check_encoding(&mut self, bytes: &[u8], place: &Place) {
        let what = match bytes {
            [0xEF, 0xBB, 0xBF, ..] => {
                "the file begins with a byte-order mark, so drbdadm refuses it"
            }
            [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] => "the file is UTF-16, so drbdadm refuses it",
            _ if bytes.contains(&0) => "the file has zero bytes, as UTF-16 has",
            _ if bytes.contains(&b'\r') && !bytes.contains(&b'\n') => {
                "the lines end in carriage returns, so drbdadm reads the file as a single line, \
                 and everything after the first `#` as a comment"
            }
            _ => return,
        };
        self.tree.faults.push(Finding {
            severity: Severity::Error,
            harm: Harm::Other,
            resource: String::new(),
            place: place.clone(),
            what: what.to_owned(),
            hint: "save it as UTF-8 without a byte-order mark, with Unix line endings".to_owned(),
        });
    }

    fn include(&mut self, statement: &Statement, depth: usize) -> Result<(), SyntaxError> {
        let error = |what: String| SyntaxError { place: statement.place.clone(), what };
        let [pattern] = statement.words.as_slice() else {
            return Err(error("expected one file after `include`".to_owned()));
        };
        let files = self
            .source
            .include(&pattern.text, &statement.place.file)
            .map_err(|why| error(format!("cannot include {}: {why}", clip(&pattern.text))))?;
        files.into_iter().try_for_each(|(name, bytes)| self.file(&name, &bytes, depth + 1))
    }
}

/// The header of a section that is open or misplaced.
#[derive(Clone)]
struct Begun {
    keyword: String,
    /// The first word behind it.
    name: String,
    place: Place,
}

impl fmt::Display for Begun {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let blank = if self.name.is_empty() { "" } else { " " };
        write!(out, "`{}{blank}{}`", clip(&self.keyword), clip(&self.name))
    }
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    open: Vec<Begun>,
    /// The first misplaced section and its parent. If the braces do not balance at the end, this is where one is missing or extra.
    astray: Option<(Option<Begun>, Begun)>,
}

impl Parser<'_> {
    /// The next item of the section that is open; `None` where that ends.
    fn item(&mut self) -> Result<Option<Item>, SyntaxError> {
        loop {
            self.lexer.skip_blanks();
            let place = self.lexer.place.clone();
            match self.lexer.token()? {
                None if self.open.is_empty() => return Ok(None),
                None => return Err(self.unclosed()),
                Some(Token::Close) if self.open.is_empty() => return Err(self.too_many(place)),
                Some(Token::Close) => return Ok(None),
                // An empty statement.
                Some(Token::End) => {}
                Some(Token::Open) => {
                    return Err(SyntaxError {
                        place,
                        what: "expected a word before `{`".to_owned(),
                    });
                }
                Some(Token::Word(word)) if word.text == "skip" => self.skip(&place)?,
                Some(Token::Word(word)) => return self.rest(word.text, place).map(Some),
            }
        }
    }

    /// What follows the keyword.
    fn rest(&mut self, keyword: String, place: Place) -> Result<Item, SyntaxError> {
        let mut words = Vec::new();
        loop {
            match self.lexer.token()? {
                Some(Token::Word(word)) if words.len() < MOST_WORDS => words.push(word),
                Some(Token::Word(_)) => return Err(self.lexer.error("too many words before `;`")),
                Some(Token::End) => {
                    return Ok(Item::Statement(Statement { keyword, words, place }));
                }
                Some(Token::Open) => {
                    let items = self.section(
                        &keyword,
                        words.first().map_or("", |word| &word.text),
                        &place,
                    )?;
                    return Ok(Item::Section(Section { keyword, words, items, place }));
                }
                Some(Token::Close) | None => {
                    let what = format!("expected `;` or `{{` after `{}`", clip(&keyword));
                    return Err(SyntaxError { place, what });
                }
            }
        }
    }

    fn section(
        &mut self,
        keyword: &str,
        name: &str,
        place: &Place,
    ) -> Result<Vec<Item>, SyntaxError> {
        if self.open.len() >= DEEPEST {
            return Err(self.lexer.error("sections are nested too deep"));
        }
        let begun =
            Begun { keyword: keyword.to_owned(), name: name.to_owned(), place: place.clone() };
        let around = self.open.last();
        let fits = match around {
            None => OUTERMOST.contains(&keyword),
            Some(around) => {
                !OUTERMOST.contains(&keyword) && !OPTIONS_ONLY.contains(&around.keyword.as_str())
            }
        };
        if !fits && self.astray.is_none() {
            self.astray = Some((around.cloned(), begun.clone()));
        }
        self.open.push(begun);
        let mut items = Vec::new();
        while let Some(item) = self.item()? {
            items.push(item);
        }
        self.open.pop();
        Ok(items)
    }

    fn unclosed(&self) -> SyntaxError {
        let (open, before) = match &self.astray {
            Some((Some(around), inner)) => {
                (Some(around), format!(" before {inner} in line {}", inner.place.line))
            }
            _ => (self.open.last(), String::new()),
        };
        match open {
            Some(open) => SyntaxError {
                place: open.place.clone(),
                what: format!("{open} is not closed{before}: expected `}}`"),
            },
            None => self.lexer.error("expected `}`"),
        }
    }

    fn too_many(&self, place: Place) -> SyntaxError {
        match &self.astray {
            Some((None, section)) => SyntaxError {
                place: section.place.clone(),
                what: format!("there is an extra `}}` before {section}"),
            },
            _ => SyntaxError { place, what: "this `}` closes nothing".to_owned() },
        }
    }

    /// `skip anything { anything, braces in pairs }`: its text need not be configuration at all.
    fn skip(&mut self, place: &Place) -> Result<(), SyntaxError> {
        let mut open = 0_usize;
        loop {
            match self.lexer.token() {
                Ok(Some(Token::Open)) => open += 1,
                Ok(Some(Token::Close)) if open <= 1 => return Ok(()),
                Ok(Some(Token::Close)) => open -= 1,
                Ok(Some(_)) | Err(_) => {}
                Ok(None) => {
                    return Err(SyntaxError {
                        place: place.clone(),
                        what: "this `skip` is not closed".to_owned(),
                    });
                }
            }
        }
    }
}

/// Top-level sections.
const OUTERMOST: [&str; 3] = ["common", "global", "resource"];
/// Sections that contain no other section.
const OPTIONS_ONLY: [&str; 7] =
    ["disk", "global", "handlers", "net", "options", "startup", "syncer"];
const DEEPEST: usize = 24;
const MOST_WORDS: usize = 256;
const MOST_FILES: usize = 1000;
const MOST_TEXT: usize = 4 * 1024 * 1024;
