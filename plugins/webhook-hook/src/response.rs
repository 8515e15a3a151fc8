//! Decides from a response whether a batch was delivered.
//!
//! Only a fault of the message itself drops it. A wrong token or URL is retried, because an operator can correct
//! the secret while the node runs. The response body is never reported, since it may repeat the URL's token.

use crate::format::Format;
use muster_sdk::event_hook::{Delivery, Duration, FetchError, Response};
use serde_json::Value;

/// The bots count their messages per minute.
const RATE_LIMIT_DELAY: Duration = Duration::from_secs(60);

pub(crate) fn judge(format: Format, result: &Result<Response, FetchError>) -> Delivery {
    let is_bot = matches!(format, Format::DingTalk | Format::Feishu | Format::WeCom);
    let response = result.as_ref().ok();
    let code = response.filter(|_| is_bot).and_then(|response| error_code(&response.body));
    match (code, Delivery::of(result)) {
        (Some(code), _) if code != 0 => bot_error(format, code),
        (None, Delivery::Delivered) if is_bot => {
            Delivery::retry("the response is not that of a bot; check the settings url and format")
        }
        (_, Delivery::Rejected(reason))
            if !response.is_some_and(|response| matches!(response.status, 400 | 413 | 422)) =>
        {
            Delivery::retry(reason)
        }
        (_, delivery) => delivery,
    }
}

/// Returns the result code of a bot, which reports most errors with HTTP status 200.
fn error_code(body: &[u8]) -> Option<i64> {
    let body: Value = serde_json::from_slice(body).ok()?;
    ["errcode", "code", "StatusCode"].into_iter().find_map(|key| body.get(key)?.as_i64())
}

fn bot_error(format: Format, code: i64) -> Delivery {
    use Format::{DingTalk, Feishu, WeCom};
    let reason = |hint: &str| format!("error {code}: {hint}");
    match (format, code) {
        (DingTalk, 130_101 | 410_100) | (Feishu, 11_232) | (WeCom, 45_009) => {
            Delivery::retry_after(reason("too many messages; raise batch-delay"), RATE_LIMIT_DELAY)
        }
        (DingTalk, 430_101..=430_104 | 460_101) | (WeCom, 40_058 | 45_002) => {
            Delivery::rejected(reason("the bot refused the content of the message"))
        }
        (DingTalk, 310_000) | (Feishu, 19_021 | 19_022 | 19_024) => Delivery::retry(reason(
            "check secret, title (the keyword), the bot's allowed addresses and the clock",
        )),
        _ => Delivery::retry(reason("check url, and see the receiver's list of error codes")),
    }
}
