//! Decides from a response whether a batch was delivered.
//!
//! Only a fault of the message itself drops it. A wrong token or URL is retried, because an operator can
//! correct the secret while the node runs. The response body is never reported, since it may repeat the URL's
//! token.

use crate::format::Format;
use muster_sdk::event_hook::{Delivery, Duration, FetchError, Response};
use serde_json::Value;

/// The bots count their messages per minute.
const RATE_LIMIT_DELAY: Duration = Duration::from_secs(60);

/// The meaning of a response.
#[derive(Debug)]
pub(crate) struct Judgement {
    pub(crate) delivery: Delivery,
    /// The error code or status, if another text might be accepted.
    pub(crate) refusal: Option<String>,
}

impl From<Delivery> for Judgement {
    fn from(delivery: Delivery) -> Self {
        Self { delivery, refusal: None }
    }
}

pub(crate) fn judge(format: Format, result: &Result<Response, FetchError>) -> Judgement {
    let is_bot = matches!(format, Format::DingTalk | Format::Feishu | Format::WeCom);
    let response = result.as_ref().ok();
    let code = response.filter(|_| is_bot).and_then(|response| error_code(&response.body));
    match (code, Delivery::of(result), response.map(|response| response.status)) {
        (Some(code), _, status) if code != 0 && !matches!(status, Some(429 | 500..)) => {
            bot_error(format, code)
        }
        (code, Delivery::Delivered, _) if is_bot && code != Some(0) => {
            Delivery::retry("the response is not that of a bot; check the settings url and format").into()
        }
        (_, Delivery::Rejected(reason), Some(400 | 413 | 422)) => {
            Judgement { delivery: Delivery::rejected(&reason), refusal: Some(reason) }
        }
        // A firewall may object to the text.
        (_, Delivery::Rejected(reason), Some(403)) => {
            Judgement { delivery: Delivery::retry(&reason), refusal: Some(reason) }
        }
        (_, Delivery::Rejected(reason), _) => Delivery::retry(reason).into(),
        (_, delivery, _) => delivery.into(),
    }
}

/// Returns the result code of a bot, which reports most errors with HTTP status 200.
fn error_code(body: &[u8]) -> Option<i64> {
    let body: Value = serde_json::from_slice(body).ok()?;
    ["errcode", "code", "StatusCode"].into_iter().find_map(|key| body.get(key)?.as_i64())
}

fn bot_error(format: Format, code: i64) -> Judgement {
    use Format::{DingTalk, Feishu, WeCom};
    let reason = |hint: &str| format!("error {code}: {hint}");
    let retry = |hint| Delivery::retry(reason(hint));
    let refusal = Some(format!("error {code}"));
    match (format, code) {
        (DingTalk, 130_101 | 410_100) | (Feishu, 11_232) | (WeCom, 45_009) => {
            let reason = reason("too many messages; if the bot has other senders, raise min-interval");
            Delivery::retry_after(reason, RATE_LIMIT_DELAY).into()
        }
        (DingTalk | WeCom, -1) => retry("the service is busy").into(),
        (DingTalk, 310_000) | (Feishu, 19_021 | 19_022 | 19_024) => {
            retry("check secret, title (the keyword), the bot's allowed addresses and the clock").into()
        }
        (DingTalk, 300_001 | 300_005) | (Feishu, 19_001) | (WeCom, 93_000) => {
            retry("the bot does not exist; check url").into()
        }
        (DingTalk, 101_002 | 430_101..=430_104 | 460_101) | (Feishu, 11_312) | (WeCom, 40_058 | 45_002) => {
            let delivery = Delivery::rejected(reason("the bot refused the content of the message"));
            Judgement { delivery, refusal }
        }
        _ => Judgement { delivery: retry("see the receiver's list of error codes"), refusal },
    }
}
