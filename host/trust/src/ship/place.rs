//! Resolves `Location` headers.

use http::Uri;
use http::uri::InvalidUri;

/// Resolves `reference` against `base` (RFC 3986, section 5.2; RFC 9110, section 10.2.2).
pub(super) fn resolve(asked: &Uri, reference: &str) -> Result<Uri, InvalidUri> {
    let reference = reference.split('#').next().unwrap_or_default();
    if has_scheme(reference) {
        return reference.parse();
    }
    let scheme = asked.scheme_str().unwrap_or("https");
    if reference.starts_with("//") {
        return format!("{scheme}:{reference}").parse();
    }
    let (path, query) = match reference.split_once('?') {
        Some((path, query)) => (path, Some(query)),
        None => (reference, None),
    };
    let (path, query) = match path {
        "" => (asked.path().to_owned(), query.or(asked.query())),
        _ if path.starts_with('/') => (without_dots(path), query),
        _ => {
            let folder = asked.path().rsplit_once('/').map_or("", |(folder, _)| folder);
            (without_dots(&format!("{folder}/{path}")), query)
        }
    };
    let authority = asked.authority().map_or("", |authority| authority.as_str());
    let query = query.map(|query| format!("?{query}")).unwrap_or_default();
    format!("{scheme}://{authority}{path}{query}").parse()
}

fn has_scheme(reference: &str) -> bool {
    let word = reference.split(['/', '?', ':']).next().unwrap_or_default();
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
    reference[word.len()..].starts_with(':')
        && word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.chars().all(fits)
}

/// Removes `.` and `..` from an absolute path (RFC 3986, section 5.2.4).
fn without_dots(path: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    let mut segments = path.split('/').skip(1).peekable();
    while let Some(segment) = segments.next() {
        match segment {
            "." | ".." => {
                if segment == ".." {
                    kept.pop();
                }
                if segments.peek().is_none() {
                    kept.push("");
                }
            }
            _ => kept.push(segment),
        }
    }
    format!("/{}", kept.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_mean_what_the_rfc_says() {
        // Source: RFC 3986, sections 5.4.1 and 5.4.2
        let asked = "http://a/b/c/d;p?q".parse().unwrap();
        for (reference, meant) in [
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
            assert_eq!(resolve(&asked, reference).unwrap().to_string(), meant, "{reference}");
        }
        assert!(resolve(&asked, "a b").is_err());
    }
}
