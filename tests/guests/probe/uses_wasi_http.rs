//! Sends a request through `wasi:http`. `what` is `AUTHORITY [BODY_LENGTH]`.

#![cfg(target_family = "wasm")]

use muster_sdk::health_check::*;
use wasip2::http::outgoing_handler;
use wasip2::http::types::{Fields, Method, OutgoingBody, OutgoingRequest, Scheme};

struct Guest;

impl HealthCheck for Guest {
    fn describe() -> Descriptor {
        Descriptor::new("guest", "1.0.0", "")
            .setting(Setting::text("what", ""))
            .setting(Setting::text("url", ""))
    }

    fn check(_: &Target, settings: &Settings, _: &impl Net) -> Result<Verdict, Fault> {
        let mut words = settings.text("what").split(' ');
        let (authority, length) =
            (words.next().unwrap_or_default(), words.next().and_then(|word| word.parse().ok()));
        Ok(match post(authority, length.unwrap_or(0)) {
            Ok(text) => Verdict::warning("guest.responded", text),
            Err(error) => Verdict::failed("guest.failed", error),
        })
    }
}

fn post(authority: &str, length: usize) -> Result<String, String> {
    let headers = [("content-length".to_owned(), length.to_string().into_bytes())];
    let request = OutgoingRequest::new(Fields::from_list(&headers).unwrap());
    request.set_method(&Method::Post).unwrap();
    request.set_scheme(Some(&Scheme::Http)).unwrap();
    request.set_authority(Some(authority)).unwrap();
    request.set_path_with_query(Some("/health?deep")).unwrap();
    let body = request.body().unwrap();
    let future = outgoing_handler::handle(request, None).map_err(|error| error.to_string())?;
    // Like most clients, write the body after submitting the request.
    let stream = body.write().unwrap();
    for chunk in vec![b'x'; length].chunks(4096) {
        stream.blocking_write_and_flush(chunk).unwrap();
    }
    drop(stream);
    OutgoingBody::finish(body, None).unwrap();
    future.subscribe().block();
    let response = future.get().unwrap().unwrap().map_err(|error| error.to_string())?;
    let (body, mut text) = (response.consume().unwrap(), String::new());
    body.stream().unwrap().read_to_string(&mut text).map_err(|_| "the body is incomplete")?;
    Ok(format!("{} {text}", response.status()))
}

muster_sdk::export_health_check!(Guest);
