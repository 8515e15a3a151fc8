//! Reports internal errors to clients without exposing their cause.

use muster_base::request_trace::RequestId;
use std::fmt::Display;

/// Logs `error` under the id of the request, and returns a message for the client that contains only that id.
pub fn incident(error: &dyn Display) -> String {
    let id = RequestId::current().unwrap_or_else(RequestId::generate);
    let id = id.as_str();
    tracing::error!(request = id, %error, "request failed with an internal error");
    format!("internal error; see the node's log for request {id}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_message_has_an_id_and_hides_the_error() {
        let [first, second] = [0, 1].map(|_| incident(&"/var/lib/muster: broken"));
        assert!(!first.contains("muster") && first != second, "{first}, {second}");
    }
}
