use super::{Decoder, Request};

#[test]
fn a_response_without_a_body_ends_after_its_head() {
    let length = "content-length: 5\r\n\r\n";
    let cases = [
        ("GET", "200 OK", length, false),
        ("GET", "200 OK", "\r\n", false),
        ("HEAD", "200 OK", length, true),
        ("head", "404 Not Found", length, true),
        ("HEAD", "200 OK", "transfer-encoding: chunked\r\n\r\n", true),
        ("HEAD", "200 OK", "\r\n", true),
        ("PUT", "204 No Content", "\r\n", true),
        ("PUT", "204 No Content", length, true),
        ("GET", "304 Not Modified", length, true),
    ];
    for (method, status, headers, is_done) in cases {
        let mut decoder = Decoder::new(method);
        let answer = format!("HTTP/1.1 {status}\r\n{headers}");
        let pushed = decoder.push(answer.as_bytes(), &mut Vec::new());
        pushed.expect("the response is valid");
        assert_eq!(decoder.is_done(), is_done, "{method}: {answer}");
    }
}

#[test]
fn fragmentation_does_not_affect_a_response() {
    let head = "HTTP/1.1 200 OK\r\nContent-Type: Application/JSON; charset=utf-8\r\n";
    let counted = format!("{head}content-length: 9\r\n\r\n{{\"a\":123}}");
    let chunked = format!(
        "{head}transfer-encoding: chunked\r\n\r\n4;x=y\r\n{{\"a\"\r\n05\r\n:123}}\r\n0\r\nlast: \
         1\r\n\r\n"
    );
    for answer in [counted, chunked] {
        for size in 1..answer.len() {
            let (mut decoder, mut body) = (Decoder::new("GET"), Vec::new());
            for piece in answer.as_bytes().chunks(size) {
                assert!(!decoder.is_done(), "in pieces of {size}: {answer}");
                decoder
                    .push(piece, &mut body)
                    .expect("the response is valid");
            }
            assert!(decoder.is_done(), "in pieces of {size}: {answer}");
            let head = decoder.head().expect("the head is complete");
            assert_eq!(head.media_type, "application/json");
            assert_eq!(body, br#"{"a":123}"#, "in pieces of {size}: {answer}");
        }
    }
}

#[test]
fn malformed_responses_are_distinguished_from_truncated_ones() {
    let push = |answer: &str| Decoder::new("GET").push(answer.as_bytes(), &mut Vec::new());
    let head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
    for answer in [
        "220 mail.example ESMTP\r\n".to_owned(),
        format!("{head}xyz\r\n"),
        format!("{head}1\r\nab\r\n"),
        "HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n".to_owned(),
        "HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nab".to_owned(),
        format!("HTTP/1.1 200 OK\r\nx: {}", "x".repeat(70_000)),
    ] {
        assert!(push(&answer).is_err(), "{answer:.80}");
    }
    let end = |answer: &str| {
        let mut decoder = Decoder::new("GET");
        let pushed = decoder.push(answer.as_bytes(), &mut Vec::new());
        pushed.expect("the response is valid so far");
        decoder.end()
    };
    assert!(!end(""));
    assert!(!end("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\na"));
    assert!(!end(&format!("{head}2\r\na")));
    assert!(end("HTTP/1.1 200 OK\r\n\r\nas long as the connection"));
}

#[test]
fn a_request_is_formatted_and_cannot_inject_headers() {
    let head = |request: Request<'_>| request.head().map(String::from_utf8);
    let with = |media_type: &'static str| Request::new("put", "/").with_body(media_type, b"x");
    let sent = head(with("text/plain; charset=utf-8")).expect("the request is valid");
    let sent = sent.expect("the head is UTF-8");
    assert!(
        sent.starts_with("PUT / HTTP/1.1\r\nhost: muster\r\n"),
        "{sent}"
    );
    let end = "\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-length: 1\r\n\r\n";
    assert!(sent.ends_with(end), "{sent}");
    for refused in ["", " ", "text/plain\r\nx: y", "a\tb", "é"] {
        assert!(head(with(refused)).is_err(), "{refused:?}");
    }
    for (method, target) in [
        ("GET /x", "/"),
        ("", "/"),
        ("GET", "no-slash"),
        ("GET", "/a\r\nb"),
    ] {
        assert!(
            head(Request::new(method, target)).is_err(),
            "{method} {target}"
        );
    }
}

#[test]
fn debug_output_omits_the_body_which_may_be_a_key() {
    let request = Request::new("POST", "/v1/keys").with_body("text/plain", b"secret");
    assert_eq!(format!("{request:?}"), "POST /v1/keys with 6 bytes");
}
