//! Resolves `Location` headers.

use http::Uri;
use http::uri::InvalidUri;

/// Resolves `reference` against `base` (RFC 3986, section 5.2; RFC 9110, section 10.2.2).
pub(super) fn resolve(base: &Uri, reference: &str) -> Result<Uri, InvalidUri> {
    let reference = reference.split('#').next().unwrap_or_default();
    if has_scheme(reference) {
        return reference.parse();
    }
    let scheme = base.scheme_str().unwrap_or("https");
    if reference.starts_with("//") {
        return format!("{scheme}:{reference}").parse();
    }
    let (path, query) = match reference.split_once('?') {
        Some((path, query)) => (path, Some(query)),
        None => (reference, None),
    };
    let (path, query) = match path {
        "" => (base.path().to_owned(), query.or(base.query())),
        _ if path.starts_with('/') => (remove_dot_segments(path), query),
        _ => {
            let directory = base.path().rsplit_once('/').map_or("", |(directory, _)| directory);
            (remove_dot_segments(&format!("{directory}/{path}")), query)
        }
    };
    let authority = base.authority().map_or("", |authority| authority.as_str());
    let query = query.map(|query| format!("?{query}")).unwrap_or_default();
    format!("{scheme}://{authority}{path}{query}").parse()
}

fn has_scheme(reference: &str) -> bool {
    let word = reference.split(['/', '?', ':']).next().unwrap_or_default();
    let is_scheme_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
    reference[word.len()..].starts_with(':')
        && word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.chars().all(is_scheme_char)
}

/// Removes `.` and `..` from an absolute path (RFC 3986, section 5.2.4).
fn remove_dot_segments(path: &str) -> String {
    let mut output: Vec<&str> = Vec::new();
    let mut segments = path.split('/').skip(1).peekable();
    while let Some(segment) = segments.next() {
        match segment {
            "." | ".." => {
                if segment == ".." {
                    output.pop();
                }
                if segments.peek().is_none() {
                    output.push("");
                }
            }
            _ => output.push(segment),
        }
    }
    format!("/{}", output.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_resolve_as_in_rfc_3986() {
        // Source: RFC 3986, sections 5.4.1 and 5.4.2
        let base = "http://a/b/c/d;p?q".parse().unwrap();
        for (reference, expected) in [
            ("g", "http://a/b/c/g"),
            ("./g", "http://a/b/c/g"),
            ("g/", "http://a/b/c/g/"),
            ("/g", "http://a/g"),
            ("//g", "http://g/"),
            ("?y", "http://a/b/c/d;p?y"),
            ("g?y", "http://a/b/c/g?y"),
            ("#s", "http://a/b/c/d;p?q"),
            ("g?y#s", "http://a/b/c/g?y"),
            ("", "http://a/b/c/d;p?q"),
            (".", "http://a/b/c/"),
            ("..", "http://a/b/"),
            ("../g", "http://a/b/g"),
            ("../../../g", "http://a/g"),
            ("/./g", "http://a/g"),
            ("./g/.", "http://a/b/c/g/"),
            ("g/../h", "http://a/b/c/h"),
            ("g?y/../x", "http://a/b/c/g?y/../x"),
            ("https://z/x?y", "https://z/x?y"),
            ("x?y=z:1", "http://a/b/c/x?y=z:1"),
        ] {
            assert_eq!(resolve(&base, reference).unwrap().to_string(), expected, "{reference}");
        }
        assert!(resolve(&base, "a b").is_err());
    }
}
