//! `webhook`: posts events to a URL, as JSON or as a message for Slack, DingTalk, Feishu or WeCom.

mod format;
mod message;
mod request;
mod response;
#[cfg(test)]
mod tests;

use format::Format;
use muster_sdk::event_hook::*;
use response::Judgement;
use std::time::{SystemTime, UNIX_EPOCH};

const MAX_TITLE_BYTES: usize = 200;

/// Event hook that posts each batch to a URL.
pub struct Webhook;

impl EventHook for Webhook {
    fn describe() -> Descriptor {
        let summary = "posts events to a URL, as JSON or as a chat message";
        Descriptor::new("webhook", env!("CARGO_PKG_VERSION"), summary)
            .setting(Setting::secret("url", "where to post, http:// or https://").required())
            .setting(Setting::choice("format", &Format::NAMES, "the kind of receiver").default("json"))
            .setting(Setting::secret("secret", "signs the requests of json, dingtalk and feishu"))
            .setting(Setting::secret("authorization", "value of the Authorization header"))
            .setting(Setting::secret("tls-ca", "PEM certificates to trust instead of the public CAs"))
            .setting(
                Setting::text("title", "first line of a chat message, such as a bot's keyword")
                    .default("Muster"),
            )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let is_unsigned = matches!(Format::of(settings), Ok(Format::Slack | Format::WeCom));
        let is_set = |key| !settings.text(key).is_empty();
        let problems = [
            (
                is_unsigned && is_set("secret"),
                "secret",
                "is not used by this format; its URL is the credential",
            ),
            (settings.text("title").len() > MAX_TITLE_BYTES, "title", "must be at most 200 bytes"),
        ];
        problems
            .into_iter()
            .filter(|(applies, ..)| *applies)
            .map(|(_, key, text)| Problem::new(key, text))
            .collect()
    }

    fn deliver(events: &[Event], settings: &Settings, endpoints: &impl Endpoints) -> Result<Delivery, Fault> {
        let format = Format::of(settings)?;
        // `validate` does not see secrets, and this one can change at any time.
        if !["http://", "https://"].iter().any(|scheme| settings.text("url").starts_with(scheme)) {
            return Ok(Delivery::retry("the setting url must begin with http:// or https://"));
        }
        #[allow(clippy::disallowed_methods, reason = "the pause keeps to the receiver's rate limit")]
        let pause = || std::thread::sleep(format.pause().min(endpoints.remaining() / 2));
        post_batch(format, events, settings, endpoints, pause)
    }
}

/// Posts a batch. If a chat service refuses the message, posts its counts instead. Their text is harmless, so
/// the second response shows whether an unknown error concerns the message or the bot.
fn post_batch(
    format: Format,
    events: &[Event],
    settings: &Settings,
    endpoints: &impl Endpoints,
    pause: impl FnOnce(),
) -> Result<Delivery, Fault> {
    let post = |refusal: Option<&str>| -> Result<Judgement, Fault> {
        #[allow(clippy::disallowed_methods, reason = "a signature needs the date, which the host provides")]
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let request = request::build(format, events, refusal, settings, now)?;
        let result = match settings.text("tls-ca") {
            "" => endpoints.fetch("url", &request),
            _ => endpoints.fetch_tls("url", &Tls::new().authorities("tls-ca"), &request)?,
        };
        Ok(response::judge(format, &result))
    };
    let Judgement { delivery, refusal } = post(None)?;
    let Some(refusal) = refusal.filter(|_| format != Format::Json) else { return Ok(delivery) };
    log::warn(&format!("the chat service refused a message ({refusal}); sending only its counts"));
    pause();
    Ok(post(Some(&refusal))?.delivery)
}

muster_sdk::export_event_hook!(Webhook);
