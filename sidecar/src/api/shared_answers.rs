//! Lets equal queries share one rendered answer.
//!
//! An answer is kept only while a request waits for it or sends it, so there is nothing to evict.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hyper::body::Bytes;

/// The answers of type `T`, each rendered from a version `V` of the data.
pub(crate) struct SharedAnswers<V, T>(Arc<Table<V, T>>);

type Table<V, T> = Mutex<HashMap<String, Weak<SharedAnswer<V, T>>>>;

/// The latest answer to one query.
pub(crate) struct SharedAnswer<V, T> {
    table: Arc<Table<V, T>>,
    key: String,
    latest: smol::lock::Mutex<Option<(V, T)>>,
}

/// A body that keeps its answer available until it has been sent.
struct Sending<V, T> {
    body: Bytes,
    _answer: Arc<SharedAnswer<V, T>>,
}

impl<V, T> Default for SharedAnswers<V, T> {
    fn default() -> Self {
        SharedAnswers(Arc::default())
    }
}

impl<V, T> SharedAnswers<V, T> {
    /// Call it before the request waits. `key` must contain all that affects the answer.
    pub(crate) fn join(&self, key: String) -> Arc<SharedAnswer<V, T>> {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(answer) = table.get(&key).and_then(Weak::upgrade) {
            return answer;
        }
        let answer = Arc::new(SharedAnswer {
            table: Arc::clone(&self.0),
            key: key.clone(),
            latest: smol::lock::Mutex::new(None),
        });
        table.insert(key, Arc::downgrade(&answer));
        answer
    }
}

impl<V: PartialEq + Send + 'static, T: Clone + Send + 'static> SharedAnswer<V, T> {
    /// Awaits `render`, unless another request has rendered this version.
    pub(crate) async fn get(&self, version: V, render: impl Future<Output = T>) -> T {
        let mut latest = self.latest.lock().await;
        let known = latest.take().filter(|(known, _)| *known == version);
        let answer = match known {
            Some((_, answer)) => answer,
            None => render.await,
        };
        *latest = Some((version, answer.clone()));
        answer
    }

    /// Wraps the answer's body, so that later requests share it with a client that reads slowly.
    pub(crate) fn keep_while_sending(self: Arc<Self>, body: Bytes) -> Bytes {
        Bytes::from_owner(Sending {
            body,
            _answer: self,
        })
    }
}

impl<V, T> Drop for SharedAnswer<V, T> {
    fn drop(&mut self) {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.remove(&self.key);
    }
}

impl<V, T> AsRef<[u8]> for Sending<V, T> {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_shared_by_key_and_version_while_it_is_in_use() {
        let answers = SharedAnswers::default();
        let get = |key: &str, version: u64, text: &'static str| {
            let answer = answers.join(key.to_owned());
            let body = smol::block_on(answer.get(version, async { Bytes::from(text) }));
            answer.keep_while_sending(body)
        };
        let sending = get("web", 1, "first");
        assert_eq!(get("web", 1, "second"), "first");
        assert_eq!(get("db", 1, "other"), "other");
        assert_eq!(get("web", 2, "newer"), "newer");
        drop(sending);
        assert!(answers.0.lock().unwrap().is_empty());
    }
}
