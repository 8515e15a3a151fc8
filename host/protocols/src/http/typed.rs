//! Handlers for the routes of `muster-api`.

use super::call::HttpRequest;
use super::error::ApiError;
use super::reply::{self, HttpResult};
use muster_api::{Input, Output, Route};

impl HttpRequest<'_> {
    /// Reads the request as its route's type.
    ///
    /// # Errors
    /// Returns 400 if a parameter or the body is missing or invalid.
    pub fn parse<R: Route>(&self) -> Result<R, ApiError> {
        match R::INPUT {
            Input::Json => serde_json::from_slice(self.body)
                .map_err(|error| ApiError::illegal(format!("the body is invalid: {error}"))),
            Input::Form | Input::Upload(_) => self.params.deserialize(),
        }
    }
}

/// Encodes the response of the route `R`.
///
/// # Errors
/// Returns 500 if serialization fails.
pub fn respond<R: Route>(response: &R::Response) -> HttpResult {
    if R::OUTPUT == Output::Envelope { reply::data(response) } else { reply::json(response) }
}

/// Registers the handler of a route of `muster-api`: `route!(routes, V3, ListKeys => list_keys)`.
///
/// The handler takes the call and the request, and returns the route's response. Write `async` before an
/// asynchronous one. Write `untyped` before the route if the handler takes only the call, because it shares
/// its parameters with Nacos's older routes.
#[macro_export]
macro_rules! route {
    ($routes:expr, $family:expr, untyped $route:ty => async $handler:path) => {
        $routes.route::<$route>(
            $family,
            $crate::http::RouteHandler::Async(|call| {
                Box::pin(async move { $crate::http::respond::<$route>(&$handler(&call).await?) })
            }),
        )
    };
    ($routes:expr, $family:expr, untyped $route:ty => $handler:path) => {
        $routes.route::<$route>(
            $family,
            $crate::http::RouteHandler::Immediate(|call| $crate::http::respond::<$route>(&$handler(call)?)),
        )
    };
    ($routes:expr, $family:expr, $route:ty => async $handler:path) => {
        $routes.route::<$route>(
            $family,
            $crate::http::RouteHandler::Async(|call| {
                Box::pin(async move {
                    $crate::http::respond::<$route>(&$handler(&call, call.parse::<$route>()?).await?)
                })
            }),
        )
    };
    ($routes:expr, $family:expr, $route:ty => $handler:path) => {
        $routes.route::<$route>(
            $family,
            $crate::http::RouteHandler::Immediate(|call| {
                $crate::http::respond::<$route>(&$handler(call, call.parse::<$route>()?)?)
            }),
        )
    };
}
