//! The values of a JSON or HCL file, with their positions.

use serde_json::Value;

/// The most levels of braces and brackets, which bounds the recursion.
pub(super) const FILE_DEPTH: usize = 16;

/// An error, and its byte offset in the file.
pub(super) struct Invalid(pub(super) usize, pub(super) String);

/// The keys of an object, in the order of the file. In HCL, a key can occur more than once.
pub(super) type Entries = Vec<(String, Node)>;

pub(super) struct Node {
    /// The byte offset of the value's key, or of the value if it has none.
    pub(super) at: usize,
    pub(super) content: Content,
}

pub(super) enum Content {
    Scalar(Value),
    List(Vec<Node>),
    Object(Entries),
}

impl Node {
    /// The entries of a block, which HCL's tools write as a list of one object.
    pub(super) fn block_entries(&self) -> Vec<&(String, Node)> {
        match &self.content {
            Content::Object(entries) => entries.iter().collect(),
            Content::List(blocks) => blocks.iter().flat_map(Node::block_entries).collect(),
            Content::Scalar(_) => Vec::new(),
        }
    }

    /// The elements of a list. Any other value but null counts as a list of one.
    pub(super) fn into_elements(self) -> Vec<Node> {
        match self.content {
            Content::List(elements) => elements,
            Content::Scalar(Value::Null) => Vec::new(),
            Content::Scalar(_) | Content::Object(_) => vec![self],
        }
    }

    pub(super) fn value(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(elements) => elements.iter().map(Node::value).collect(),
            Content::Object(entries) => entries
                .iter()
                .map(|(key, node)| (key, node.value()))
                .collect(),
        }
    }

    /// Where a field such as `checks.1.interval` is, or else the object that should have it.
    pub(super) fn offset_of(&self, field: &str) -> usize {
        let (first, rest) = field.split_once('.').unwrap_or((field, ""));
        let inner = match &self.content {
            Content::Scalar(_) => None,
            Content::List(elements) => first.parse().ok().and_then(|at: usize| elements.get(at)),
            Content::Object(entries) => entries
                .iter()
                .find_map(|(key, node)| (key == first).then_some(node)),
        };
        inner.map_or(self.at, |node| node.offset_of(rest))
    }
}

pub(super) fn too_deep() -> String {
    format!("this is nested more than {FILE_DEPTH} levels deep; check the braces and brackets")
}
