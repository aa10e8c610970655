//! Keeps the rule that every token of the input is translated or named in a finding. Readers register the tokens, the translation marks those that it
//! uses, and the rest is reported.

use crate::finding::{Finding, Origin};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// All registered tokens. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    tokens: Rc<RefCell<Vec<Token>>>,
}

/// A word, an option or an element of the input. Clones share the mark.
#[derive(Clone, Debug)]
pub(crate) struct Token(Rc<Entry>);

#[derive(Debug)]
struct Entry {
    text: String,
    at: Origin,
    used: Cell<bool>,
}

impl Ledger {
    /// Registers a token with the value `text`. If it stays unused, the finding shows `at`.
    pub(crate) fn token(&self, text: impl Into<String>, at: Origin) -> Token {
        let token = Token(Rc::new(Entry { text: text.into(), at, used: Cell::new(false) }));
        self.tokens.borrow_mut().push(token.clone());
        token
    }

    /// A finding for each token that nothing has used.
    pub(crate) fn unused(&self) -> Vec<Finding> {
        let tokens = self.tokens.borrow();
        let unused = tokens.iter().filter(|token| !token.is_used());
        unused.map(|token| token.at().left("the import has no translation for it")).collect()
    }
}

impl Token {
    /// The value, for the translation or for a finding. Marks the token as used.
    pub(crate) fn take(&self) -> &str {
        self.mark();
        &self.0.text
    }

    /// The value, without marking the token.
    pub(crate) fn peek(&self) -> &str {
        &self.0.text
    }

    /// Marks the token as used, and returns its position for a finding.
    pub(crate) fn mark(&self) -> &Origin {
        self.0.used.set(true);
        &self.0.at
    }

    /// Returns the token's position, without marking the token.
    pub(crate) fn at(&self) -> &Origin {
        &self.0.at
    }

    pub(crate) fn is_used(&self) -> bool {
        self.0.used.get()
    }
}
