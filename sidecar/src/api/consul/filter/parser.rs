//! The grammar of a filter. `not` binds most tightly, and `or` least.

use super::comparison::{Comparison, Operator};
use super::selectors::Shape;
use super::tokens::{self, Kind, Token};
use super::{Filter, Invalid};

/// The most levels of parentheses and `not`, which bounds the recursion.
const FILTER_DEPTH: usize = 32;

struct Parser<'a> {
    rest: &'a [Token<'a>],
    /// The length of the filter.
    end: usize,
    document: Shape,
}

pub(super) fn parse(text: &str, document: Shape) -> Result<Filter, Invalid> {
    let tokens = tokens::split(text)?;
    let mut parser = Parser {
        rest: &tokens,
        end: text.len(),
        document,
    };
    let filter = parser.any(0)?;
    match parser.rest {
        [] => Ok(filter),
        _ => Err(parser.expected("`and`, `or` or the end")),
    }
}

impl<'a> Parser<'a> {
    fn any(&mut self, depth: usize) -> Result<Filter, Invalid> {
        let mut parts = vec![self.all(depth)?];
        while self.skip("or") {
            parts.push(self.all(depth)?);
        }
        Ok(Filter::Any(parts))
    }

    fn all(&mut self, depth: usize) -> Result<Filter, Invalid> {
        let mut parts = vec![self.term(depth)?];
        while self.skip("and") {
            parts.push(self.term(depth)?);
        }
        Ok(Filter::All(parts))
    }

    fn term(&mut self, depth: usize) -> Result<Filter, Invalid> {
        if depth > FILTER_DEPTH {
            let why = format!("it is nested more than {FILTER_DEPTH} levels deep; simplify it");
            return Err(Invalid(self.offset(), why));
        }
        if self.skip("not") {
            return Ok(Filter::Not(Box::new(self.term(depth + 1)?)));
        }
        if !self.skip("(") {
            return self.comparison().map(Filter::Comparison);
        }
        let inner = self.any(depth + 1)?;
        match self.skip(")") {
            true => Ok(inner),
            false => Err(self.expected("`and`, `or` or `)`")),
        }
    }

    fn comparison(&mut self) -> Result<Comparison, Invalid> {
        let (left, value) = self.operand("a comparison")?;
        let at = self.offset();
        let (selector, operator, is_negated) = if let Some(not) = self.either("==", "!=") {
            (left, Operator::Equals(self.operand("a value")?.1), not)
        } else if let Some(not) = self.either("contains", "not contains") {
            (left, Operator::Contains(self.operand("a value")?.1), not)
        } else if let Some(not) = self.either("in", "not in") {
            (
                self.operand("a selector")?.0,
                Operator::Contains(value),
                not,
            )
        } else if let Some(not) = self.either("is empty", "is not empty") {
            (left, Operator::IsEmpty, not)
        } else if self.either("matches", "not matches").is_some() {
            let why = "Muster does not support the operator `matches`; use `contains` or `==`";
            return Err(Invalid(at, why.to_owned()));
        } else {
            return Err(self.expected("`==`, `!=`, `in`, `contains` or `is empty`"));
        };
        let comparison = match &selector.kind {
            Kind::Path(keys) => Comparison::new(self.document, keys, operator, is_negated),
            Kind::Literal(_) | Kind::Symbol => Err(format!(
                "expected a selector, but found the value {}",
                selector.source
            )),
        };
        comparison.map_err(|why| Invalid(selector.at, why))
    }

    /// Takes a selector or a value, and also returns what it means as a value.
    fn operand(&mut self, what: &str) -> Result<(&'a Token<'a>, String), Invalid> {
        let (token, rest) = self.rest.split_first().ok_or_else(|| self.expected(what))?;
        let value = match &token.kind {
            Kind::Path(keys) => keys.join("."),
            Kind::Literal(text) => text.clone(),
            Kind::Symbol => return Err(self.expected(what)),
        };
        self.rest = rest;
        Ok((token, value))
    }

    /// Takes one of the two forms of an operator, and returns whether it is the negated one.
    fn either(&mut self, plain: &str, negated: &str) -> Option<bool> {
        match self.skip(plain) {
            true => Some(false),
            false => self.skip(negated).then_some(true),
        }
    }

    /// Takes these words if all of them come next.
    fn skip(&mut self, words: &str) -> bool {
        let mut tokens = self.rest.iter();
        let is_next = |word| tokens.next().is_some_and(|token| token.source == word);
        let is_found = words.split(' ').all(is_next);
        if is_found {
            self.rest = tokens.as_slice();
        }
        is_found
    }

    fn offset(&self) -> usize {
        self.rest.first().map_or(self.end, |token| token.at)
    }

    fn expected(&self, what: &str) -> Invalid {
        let found = self.rest.first().map_or("the end", |token| token.source);
        Invalid(self.offset(), format!("expected {what}, but found {found}"))
    }
}
