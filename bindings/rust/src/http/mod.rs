//! A minimal sans-IO HTTP/1.1 client. The decoder accepts a response in pieces of any size.

mod request;
#[cfg(test)]
mod tests;
pub(crate) mod uri;

pub use request::Request;

/// The maximum size of a response's status line and headers.
const HEAD_BYTES: usize = 64 * 1024;

/// The maximum number of headers in a response.
const HEADERS: usize = 64;

/// The maximum length of a chunk-size line.
const SIZE_LINE_BYTES: usize = 256;

/// The response is not valid HTTP/1.1.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NotHttp(pub(crate) &'static str);

/// The status and headers of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) status: u16,
    /// In lower case, without parameters.
    pub(crate) media_type: String,
    /// Names and values. Headers that are not UTF-8 are omitted.
    pub(crate) headers: Vec<(String, String)>,
}

/// The part of the response that the decoder expects next.
#[derive(Debug)]
enum Stage {
    Head,
    /// A body with this many bytes left.
    Counted(u64),
    /// A body that ends when the connection closes.
    Open,
    /// A chunk-size line.
    Size,
    /// A chunk with this many bytes left.
    Chunk(u64),
    /// The line break after a chunk.
    ChunkEnd,
    /// Lines after the last chunk.
    Trailer,
    Done,
}

/// Decodes one response.
#[derive(Debug)]
pub(crate) struct Decoder {
    stage: Stage,
    /// The incomplete head or line.
    partial: Vec<u8>,
    head: Option<Head>,
    /// Whether the response has no body regardless of its headers, as for `HEAD`.
    head_only: bool,
}

impl Decoder {
    /// A decoder for the response to a request with this method.
    pub(crate) fn new(method: &str) -> Decoder {
        Decoder {
            head_only: method.eq_ignore_ascii_case("HEAD"),
            stage: Stage::Head,
            partial: Vec::new(),
            head: None,
        }
    }

    pub(crate) fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self.stage, Stage::Done)
    }

    /// Decodes the next bytes, and appends the body's part of them to `body`.
    pub(crate) fn push(&mut self, mut bytes: &[u8], body: &mut Vec<u8>) -> Result<(), NotHttp> {
        while !bytes.is_empty() {
            bytes = match self.stage {
                Stage::Head => self.on_head(bytes)?,
                Stage::Counted(left) => {
                    let rest = take(bytes, left, body);
                    self.stage = counted(left - (bytes.len() - rest.len()) as u64);
                    rest
                }
                Stage::Open => {
                    body.extend_from_slice(bytes);
                    &[]
                }
                Stage::Chunk(left) => {
                    let rest = take(bytes, left, body);
                    let left = left - (bytes.len() - rest.len()) as u64;
                    let ended = left == 0;
                    self.stage = if ended {
                        Stage::ChunkEnd
                    } else {
                        Stage::Chunk(left)
                    };
                    rest
                }
                Stage::Size | Stage::ChunkEnd | Stage::Trailer => self.on_line(bytes)?,
                Stage::Done => return Err(NotHttp("it sent more data after its response")),
            };
        }
        Ok(())
    }

    /// Handles the end of the connection, and returns whether the response is complete.
    pub(crate) fn end(&mut self) -> bool {
        if matches!(self.stage, Stage::Open) {
            self.stage = Stage::Done;
        }
        self.is_done()
    }

    fn on_head<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], NotHttp> {
        let before = self.partial.len();
        self.partial.extend_from_slice(bytes);
        let mut headers = [httparse::EMPTY_HEADER; HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = response.parse(&self.partial);
        let end = match parsed.map_err(|_| NotHttp("its response is not HTTP"))? {
            httparse::Status::Complete(end) => end,
            httparse::Status::Partial if self.partial.len() > HEAD_BYTES => {
                return Err(NotHttp("its response headers are too long"));
            }
            httparse::Status::Partial => return Ok(&[]),
        };
        let head = Head::new(&response);
        let chunked = head.header("transfer-encoding");
        let chunked = chunked.is_some_and(|list| list.contains("chunked"));
        self.stage = match head.header("content-length") {
            _ if self.head_only || matches!(head.status, 100..=199 | 204 | 304) => Stage::Done,
            _ if chunked => Stage::Size,
            Some(length) => counted(
                length
                    .parse()
                    .map_err(|_| NotHttp("invalid content-length"))?,
            ),
            None => Stage::Open,
        };
        self.head = Some(head);
        self.partial.clear();
        // The end is within `bytes`, because the head was incomplete without them.
        Ok(&bytes[end - before..])
    }

    fn on_line<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], NotHttp> {
        let end = bytes.iter().position(|&byte| byte == b'\n');
        let (line, rest) = bytes.split_at(end.map_or(bytes.len(), |end| end + 1));
        self.partial.extend_from_slice(line);
        if self.partial.len() > SIZE_LINE_BYTES {
            return Err(NotHttp("a chunk-size line is too long"));
        }
        if end.is_some() {
            let line = std::mem::take(&mut self.partial);
            self.on_whole_line(line.trim_ascii())?;
        }
        Ok(rest)
    }

    fn on_whole_line(&mut self, line: &[u8]) -> Result<(), NotHttp> {
        self.stage = match self.stage {
            Stage::ChunkEnd if line.is_empty() => Stage::Size,
            Stage::Trailer if line.is_empty() => Stage::Done,
            Stage::Trailer => Stage::Trailer,
            Stage::Size => match chunk_size(line).ok_or(NotHttp("invalid chunk size"))? {
                0 => Stage::Trailer,
                size => Stage::Chunk(size),
            },
            Stage::Head
            | Stage::Counted(_)
            | Stage::Open
            | Stage::Chunk(_)
            | Stage::ChunkEnd
            | Stage::Done => return Err(NotHttp("a chunk exceeds its declared size")),
        };
        Ok(())
    }
}

impl Head {
    fn new(response: &httparse::Response<'_, '_>) -> Head {
        let text = |header: &httparse::Header<'_>| {
            let value = std::str::from_utf8(header.value).ok()?;
            Some((header.name.to_owned(), value.to_owned()))
        };
        let mut head = Head {
            status: response.code.unwrap_or_default(),
            media_type: String::new(),
            headers: response.headers.iter().filter_map(text).collect(),
        };
        let media_type = head.header("content-type").unwrap_or_default();
        let media_type = media_type.split(';').next().unwrap_or_default().trim();
        head.media_type = media_type.to_ascii_lowercase();
        head
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter();
        let found = headers.find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }
}

fn counted(left: u64) -> Stage {
    if left == 0 {
        Stage::Done
    } else {
        Stage::Counted(left)
    }
}

/// Appends up to `left` bytes to `body`, and returns the rest.
fn take<'a>(bytes: &'a [u8], left: u64, body: &mut Vec<u8>) -> &'a [u8] {
    let count = usize::try_from(left).unwrap_or(usize::MAX).min(bytes.len());
    let (taken, rest) = bytes.split_at(count);
    body.extend_from_slice(taken);
    rest
}

fn chunk_size(line: &[u8]) -> Option<u64> {
    let digits = line.split(|&byte| byte == b';').next()?.trim_ascii();
    let digits = std::str::from_utf8(digits).ok()?;
    let plain = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    plain
        .then(|| u64::from_str_radix(digits, 16).ok())
        .flatten()
}
