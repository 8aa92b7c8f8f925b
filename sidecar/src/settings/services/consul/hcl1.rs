//! Rewrites HCL 1, which Consul reads, as one object of HCL 2, which the parser reads.
//!
//! Unlike HCL 2, HCL 1 treats blocks and objects alike, needs no separator between their entries,
//! allows repeated keys, and has no templates. So `a "b" { c = "${d}" }` becomes
//! `{["a","b",0]={["c",1]="$${d}"}}`, in which the numbers make the keys unique.

use xxhash_rust::xxh3::xxh3_64;

use super::tree::{FILE_DEPTH, Invalid, too_deep};

/// The most tokens in a file, which bounds the parser's time and memory.
const HCL_TOKENS: usize = 16_384;

/// The most labels after the key of a block.
const LABELS: usize = 2;

/// The byte offset and the text of a token.
type Token<'a> = (usize, &'a str);

#[derive(Default)]
pub(super) struct Rewritten {
    pub(super) text: String,
    /// The offset of each token in `text`, and in the file.
    offsets: Vec<(usize, usize)>,
    keys: usize,
}

impl Rewritten {
    pub(super) fn new(source: &str) -> Result<Rewritten, Invalid> {
        let tokens = tokens(source)?;
        let (mut output, mut open) = (Rewritten::default(), Vec::<Token<'_>>::new());
        output.write(0, "{");
        let mut rest = &tokens[..];
        while let [(at, token), after @ ..] = rest {
            let is_in_list = matches!(open.last(), Some((_, "[")));
            if is_scalar(token) && !is_in_list && !output.text.ends_with('=') {
                rest = output.key(rest)?;
                continue;
            }
            if is_in_list
                && !matches!(*token, "," | "]" | "}")
                && !output.text.ends_with(['[', ','])
            {
                return Err(Invalid(*at, "expected a comma or ] before this".to_owned()));
            }
            match (*token, open.last()) {
                ("{" | "[", _) if open.len() == FILE_DEPTH => return Err(Invalid(*at, too_deep())),
                ("{" | "[", _) => open.push((*at, token)),
                ("}", Some((_, "{"))) | ("]", Some((_, "["))) => _ = open.pop(),
                ("}" | "]" | "=", _) => return Err(unexpected((*at, token))),
                _ => {}
            }
            output.write(*at, &literal((*at, token))?);
            rest = after;
        }
        if let Some((at, bracket)) = open.pop() {
            return Err(Invalid(at, format!("this {bracket} is never closed")));
        }
        output.write(source.trim_end().len(), "}");
        Ok(output)
    }

    /// Converts an offset in `text` to that of its token in the file.
    pub(super) fn origin(&self, offset: usize) -> usize {
        let after = self.offsets.partition_point(|(at, _)| *at <= offset);
        self.offsets[after - 1].1
    }

    /// Writes a key with its labels, and returns the tokens from its value onwards.
    fn key<'a>(&mut self, tokens: &'a [Token<'a>]) -> Result<&'a [Token<'a>], Invalid> {
        let at = tokens[0].0;
        let count = tokens
            .iter()
            .take_while(|(_, token)| is_scalar(token))
            .count();
        let value = match &tokens[count..] {
            [(_, "="), value @ ..] if count == 1 => value,
            value @ [(_, "{"), ..] if count <= 1 + LABELS => value,
            _ => return Err(Invalid(at, "expected = or { after this key".to_owned())),
        };
        if let [] | [(_, "}" | ","), ..] = value {
            return Err(Invalid(at, "this key has no value".to_owned()));
        }
        let is_separated = self.text.ends_with(['{', ',']);
        self.write(at, if is_separated { "[" } else { ",[" });
        for (at, name) in &tokens[..count] {
            let quote = if name.starts_with('"') { "" } else { "\"" };
            self.write(*at, &format!("{quote}{}{quote},", escape(name)));
        }
        self.write(at, &format!("{}]=", self.keys));
        self.keys += 1;
        Ok(value)
    }

    fn write(&mut self, origin: usize, text: &str) {
        self.offsets.push((self.text.len(), origin));
        self.text.push_str(text);
    }
}

/// The form in HCL 2 of a token that is not a key.
fn literal((at, token): Token<'_>) -> Result<String, Invalid> {
    let digits = token.strip_prefix('-').unwrap_or(token);
    if token.starts_with("<<") {
        Ok(heredoc(&escape(token)))
    } else if !token.starts_with(is_of_word) {
        Ok(escape(token))
    } else if matches!(token, "true" | "false") || token.parse::<u32>().is_ok() {
        Ok(format!("{token} "))
    } else if digits.starts_with(|c: char| c.is_ascii_digit()) && digits.parse::<f64>().is_ok() {
        // As written, so that version 1.10 does not become 1.1.
        Ok(format!("\"{token}\""))
    } else {
        let why = "expected a value; if this is a string, put it in double quotes";
        Err(Invalid(at, why.to_owned()))
    }
}

/// Replaces the marker, because the parser would end at any line that begins with it. It would also
/// read past the end of an empty heredoc.
fn heredoc(token: &str) -> String {
    let Some((body, _)) = token
        .split_once('\n')
        .and_then(|(_, rest)| rest.rsplit_once('\n'))
    else {
        return "\"\"".to_owned();
    };
    let dash = if token.starts_with("<<-") { "-" } else { "" };
    let marker = format!("END{:x}", xxh3_64(body.as_bytes()));
    format!("<<{dash}{marker}\n{body}\n{marker} ")
}

fn escape(text: &str) -> String {
    text.replace("${", "$${")
        .replace("%{", "%%{")
        .replace("\r\n", "\n")
}

/// Omits white space and comments.
fn tokens(source: &str) -> Result<Vec<Token<'_>>, Invalid> {
    let (mut tokens, mut rest) = (Vec::new(), source.trim_start());
    while let Some(first) = rest.chars().next() {
        let at = source.len() - rest.len();
        let unclosed = |what| Invalid(at, format!("this {what} is never closed"));
        let length = match rest.as_bytes() {
            [b'#', ..] | [b'/', b'/', ..] => rest.find(['\n', '\r']).unwrap_or(rest.len()),
            [b'/', b'*', ..] => 4 + rest[2..].find("*/").ok_or_else(|| unclosed("comment"))?,
            [b'"', ..] => string_length(rest).ok_or_else(|| unclosed("string"))?,
            [b'<', b'<', ..] => heredoc_length(rest).ok_or_else(|| unclosed("heredoc"))?,
            [b'{' | b'}' | b'[' | b']' | b'=' | b',', ..] => 1,
            _ if is_of_word(first) => rest.find(|c| !is_of_word(c)).unwrap_or(rest.len()),
            _ => return Err(unexpected((at, &rest[..first.len_utf8()]))),
        };
        if !matches!(first, '#' | '/') {
            if tokens.len() == HCL_TOKENS {
                let why = format!("the file has more than {HCL_TOKENS} tokens; split it");
                return Err(Invalid(at, why));
            }
            tokens.push((at, &rest[..length]));
        }
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

fn string_length(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate().skip(1);
    loop {
        match bytes.next()? {
            (at, b'"') => return Some(at + 1),
            (_, b'\n') => return None,
            (_, b'\\') => _ = bytes.next(),
            _ => {}
        }
    }
}

fn heredoc_length(text: &str) -> Option<usize> {
    let mut lines = text.split_inclusive('\n');
    let first = lines.next()?;
    let (marker, mut length) = (first.trim_start_matches(['<', '-']).trim(), first.len());
    for line in lines {
        if line.trim() == marker {
            return Some(length + line.trim_end().len());
        }
        length += line.len();
    }
    None
}

fn is_of_word(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.')
}

fn is_scalar(token: &str) -> bool {
    token.starts_with(|c| c == '"' || is_of_word(c))
}

fn unexpected((at, token): Token<'_>) -> Invalid {
    let advice = r#"write key = "value", key = [...] or key { ... }"#;
    Invalid(at, format!("unexpected {token:?}; {advice}"))
}
