//! The trait of routes.

use muster_core::access::AccessRequirement;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A route. The fields of the type are its parameters, and its doc comment is its description.
pub trait Route: Serialize + DeserializeOwned + JsonSchema {
    const METHOD: Method;
    /// The path below the context path.
    const PATH: &'static str;
    /// Checked before the handler runs. The handler checks each object that the request names.
    const ACCESS: AccessRequirement;
    const INPUT: Input = Input::Form;
    const OUTPUT: Output = Output::Envelope;
    /// The content of a successful response.
    type Response: Serialize + DeserializeOwned + JsonSchema;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
}

impl Method {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Delete => "DELETE",
        }
    }

    /// Returns whether clients send the parameters as a form. The node also accepts them in the query.
    pub const fn has_form(self) -> bool {
        matches!(self, Self::Post | Self::Put)
    }
}

/// The encoding of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// As parameters in the query or in a form.
    Form,
    /// As a JSON body.
    Json,
    /// As parameters in the query. The body is a file with this media type.
    Upload(&'static str),
}

/// The encoding of a successful response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// As the `data` of Nacos's envelope.
    Envelope,
    /// As JSON without an envelope.
    Json,
    /// As a stream or a file with this media type. The response type describes one item, or is `()`.
    Stream(&'static str),
}
