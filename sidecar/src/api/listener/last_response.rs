//! Sends a connection's last response without hyper, whose buffers would be most of the memory of a
//! lock.

use std::convert::Infallible;
use std::io;

use http_body_util::BodyExt;
use hyper::Response;
use hyper::body::{Body, Bytes};
use hyper::header::{CONNECTION, HeaderValue, TRANSFER_ENCODING};
use hyper::http::response::Parts;
use smol::future::{or, yield_now};
use smol::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Sends a chunked HTTP/1.1 response, until it ends or the client shuts down its side. The headers
/// go with the first chunk.
pub(crate) async fn send(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    response: Response<impl Body<Data = Bytes, Error = Infallible> + Unpin>,
) -> io::Result<()> {
    let (head, mut body) = response.into_parts();
    let mut unsent = encode(head);
    loop {
        let closed = async { Err(until_closed(&mut stream).await) };
        let data = match or(closed, async { Ok(body.frame().await) }).await {
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
            Ok(None) => break,
            Err(result) => return result,
        };
        if !data.is_empty() {
            unsent.reserve(data.len() + 8);
            io::Write::write_fmt(&mut unsent, format_args!("{:X}\r\n", data.len()))?;
            unsent.extend_from_slice(&data);
            unsent.extend(b"\r\n");
            stream.write_all(&std::mem::take(&mut unsent)).await?;
        }
    }
    unsent.extend(b"0\r\n\r\n");
    stream.write_all(&unsent).await
}

fn encode(mut head: Parts) -> Vec<u8> {
    for (name, value) in [(CONNECTION, "close"), (TRANSFER_ENCODING, "chunked")] {
        head.headers.insert(name, HeaderValue::from_static(value));
    }
    let mut bytes = format!("HTTP/1.1 {}\r\n", head.status).into_bytes();
    for (name, value) in &head.headers {
        bytes.extend([name.as_ref(), b": ".as_slice(), value.as_bytes(), b"\r\n"].concat());
    }
    bytes.extend(b"\r\n");
    bytes
}

async fn until_closed(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    while stream.read(&mut [0; 64]).await? > 0 {
        yield_now().await;
    }
    Ok(())
}
