//! Characters that look like ASCII or like nothing, as in text that was pasted from a web page.

/// Describes the character and its replacement, if it is easily mistaken for another.
pub(super) fn describe(character: char) -> Option<String> {
    let (name, advice) = match character {
        '\u{a0}' | '\u{202f}' | '\u{2007}' => ("a no-break space", "replace it with a space"),
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' | '\u{ad}' => {
            ("an invisible character", "delete it")
        }
        '\u{2018}'..='\u{201f}' => ("a typographic quotation mark", "replace it with \""),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", "replace it with -"),
        _ if !character.is_ascii() && character.is_whitespace() => {
            ("a typographic space", "replace it with a space")
        }
        _ => return None,
    };
    Some(format!("{name} (U+{:04X}; {advice})", u32::from(character)))
}

/// Describes the first such character in a text.
pub(super) fn first(text: &str) -> Option<String> {
    text.chars().find_map(describe)
}

/// The offset and the description of the first such character in a line of TOML, outside its
/// strings and its comment.
pub(super) fn in_syntax(line: &str) -> Option<(usize, String)> {
    let (mut quote, mut is_escaped) = (None, false);
    for (offset, character) in line.char_indices() {
        match (quote, character) {
            _ if is_escaped => is_escaped = false,
            (Some('"'), '\\') => is_escaped = true,
            (Some(open), _) if open == character => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(character),
            (None, '#') => break,
            (None, _) => {
                if let Some(description) = describe(character) {
                    return Some((offset, description));
                }
            }
        }
    }
    None
}
