//! Reads request bodies, and validates their content type, size and contents.

use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body, Bytes};
use hyper::header::{CONTENT_TYPE, HeaderMap};
use muster_swim::{Name, limits};
use serde::de::DeserializeOwned;
use smol::Timer;
use zeroize::Zeroizing;

use super::handler::{Handler, RequestBody, Result};
use crate::api::error::{ApiError, Kind};
use crate::shapes;

/// The size limit for `POST /v1/join`: the most seeds of the greatest length, plus room for JSON.
const JOIN_BYTES: usize = 2 * limits::SEEDS * limits::SEED_BYTES;

/// The size limit for `POST /v1/recover`: the most members, with names of half the maximum length.
const SURVIVORS_BYTES: usize = limits::MEMBERS * limits::NAME_BYTES / 2;

/// The size limit for a key, including a trailing newline.
const KEY_BYTES: usize = 64;

impl Handler {
    pub(super) async fn tag_value<B: RequestBody>(
        &self,
        headers: &HeaderMap,
        body: B,
    ) -> Result<String> {
        expect_type(headers, &TEXT_TYPES)?;
        let bytes = self.read(body, limits::TAGS_BYTES).await?;
        String::from_utf8(bytes.into())
            .map_err(|_| ApiError::invalid("a tag's value must be valid UTF-8"))
    }

    /// Reads a key, or an empty body. Errors never quote the body.
    pub(super) async fn secret<B: RequestBody>(
        &self,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Zeroizing<String>> {
        expect_type(headers, &TEXT_TYPES)?;
        let bytes = self.read(body, KEY_BYTES).await?;
        let text = std::str::from_utf8(&bytes).map(|text| Zeroizing::new(text.to_owned()));
        text.map_err(|_| ApiError::invalid("a key must be 44 characters of base64"))
    }

    pub(super) async fn seeds<B: RequestBody>(
        &self,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Vec<String>> {
        let join: shapes::Join = self
            .document(headers, body, JOIN_BYTES, r#"{"seeds":["10.0.0.1:7946"]}"#)
            .await?;
        if !(1..=limits::SEEDS).contains(&join.seeds.len()) {
            let most = limits::SEEDS;
            return Err(ApiError::invalid(format!(
                "give at least one seed and at most {most}, each as host:port"
            )));
        }
        Ok(join.seeds)
    }

    /// Reads the whole body, enforcing the body timeout and a size of at most `limit` bytes.
    pub(super) async fn read<B: RequestBody>(&self, body: B, limit: usize) -> Result<Bytes> {
        let too_large = || {
            ApiError::new(
                Kind::BodyTooLarge,
                format!("the request body exceeds this route's limit of {limit} bytes"),
            )
        };
        if body.size_hint().lower() > limit as u64 {
            return Err(too_large());
        }
        let whole = async { Some(Limited::new(body, limit).collect().await) };
        let late = async {
            // The body has usually arrived with the headers, and then needs no timer.
            smol::future::yield_now().await;
            Timer::after(self.body_timeout).await;
            None
        };
        match smol::future::or(whole, late).await {
            Some(Ok(body)) => Ok(body.to_bytes()),
            Some(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
            Some(Err(error)) => Err(ApiError::invalid(format!(
                "cannot read the request body: {error}"
            ))),
            None => {
                let detail = format!("send the whole body within {:?}", self.body_timeout);
                Err(ApiError::new(Kind::BodyTimeout, detail))
            }
        }
    }

    /// Reads the names of the surviving members.
    pub(super) async fn survivors<B: RequestBody>(
        &self,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Vec<Name>> {
        let recover: shapes::Recover = self
            .document(
                headers,
                body,
                SURVIVORS_BYTES,
                r#"{"survivors":["n1","n2"]}"#,
            )
            .await?;
        if recover.survivors.is_empty() {
            return Err(ApiError::invalid(
                "`survivors` must list every member that still responds",
            ));
        }
        let name = |text: &String| {
            let invalid =
                |error| ApiError::invalid(format!("invalid member name {text:?}: {error}"));
            Name::new(text).map_err(invalid)
        };
        recover.survivors.iter().map(name).collect()
    }

    /// Like [`Handler::document`], but an empty body gives the default value.
    pub(super) async fn document_if_any<T, B>(
        &self,
        headers: &HeaderMap,
        body: B,
        limit: usize,
        example: &str,
    ) -> Result<T>
    where
        T: DeserializeOwned + Default,
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync + 'static>,
    {
        let bytes = self.read(body, limit).await?;
        if bytes.is_empty() {
            return Ok(T::default());
        }
        expect_type(headers, &JSON_TYPES)?;
        parsed(&bytes, example)
    }

    /// Reads a JSON body. An error shows `example` as the expected form.
    pub(super) async fn document<T, B>(
        &self,
        headers: &HeaderMap,
        body: B,
        limit: usize,
        example: &str,
    ) -> Result<T>
    where
        T: DeserializeOwned,
        B: Body<Data = Bytes, Error: std::error::Error + Send + Sync + 'static>,
    {
        expect_type(headers, &JSON_TYPES)?;
        let bytes = self.read(body, limit).await?;
        parsed(&bytes, example)
    }
}

/// `curl -d VALUE` sends the form content type, so it is accepted and treated as plain text.
const TEXT_TYPES: [&str; 3] = [
    "text/plain",
    "application/octet-stream",
    "application/x-www-form-urlencoded",
];

/// `curl -d '{...}'` sends the form content type, so it is accepted and treated as JSON.
const JSON_TYPES: [&str; 2] = ["application/json", "application/x-www-form-urlencoded"];

fn parsed<T: DeserializeOwned>(bytes: &[u8], example: &str) -> Result<T> {
    serde_json::from_slice(bytes).map_err(|error| {
        ApiError::invalid(format!("the body is not of the form {example}: {error}"))
    })
}

/// Checks the body's content type. A body without one is accepted.
fn expect_type(headers: &HeaderMap, accepted: &[&str]) -> Result<()> {
    let Some(given) = headers.get(CONTENT_TYPE) else {
        return Ok(());
    };
    let given = given.to_str().unwrap_or_default();
    let mut parts = given.split(';').map(str::trim);
    let essence = parts.next().unwrap_or_default();
    let fits = accepted
        .iter()
        .any(|accepted| essence.eq_ignore_ascii_case(accepted));
    let utf8 = parts.all(|parameter| match parameter.split_once('=') {
        Some((key, value)) if key.eq_ignore_ascii_case("charset") => ["utf-8", "utf8", "us-ascii"]
            .iter()
            .any(|ok| value.trim_matches('"').eq_ignore_ascii_case(ok)),
        _ => true,
    });
    if fits && utf8 {
        return Ok(());
    }
    let detail = format!(
        "unsupported content type {given:?}; send `Content-Type: {}` in UTF-8",
        accepted[0]
    );
    Err(ApiError::new(Kind::UnsupportedMediaType, detail))
}
