//! Request kinds that other crates define for calls between members, and their handlers.

use futures_util::future::BoxFuture;
use serde::de::{DeserializeOwned, Deserializer, Error, MapAccess, Visitor};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// A type of request between members.
#[derive(Clone, Copy, Debug)]
pub struct RequestKind {
    /// Name on the wire.
    pub name: &'static str,
}

/// A name with optional content: `"status"` or `{"look":…}`.
#[derive(Clone, Debug)]
pub(crate) struct CallBody {
    pub(crate) name: String,
    pub(crate) content: Option<Box<RawValue>>,
    /// Raw bytes sent after the JSON of a call; see `MemberFrame::encode`.
    pub(crate) attachment: Vec<u8>,
}

impl CallBody {
    pub(crate) fn new(name: &str, content: &impl Serialize) -> serde_json::Result<Self> {
        Ok(Self::raw(name, to_raw_value(content)?))
    }

    /// Creates a body from encoded JSON.
    pub(crate) fn raw(name: &str, content: Box<RawValue>) -> Self {
        Self { content: Some(content), ..Self::bare(name) }
    }

    /// Creates a body without content.
    pub(crate) fn bare(name: &str) -> Self {
        Self { name: name.to_owned(), content: None, attachment: Vec::new() }
    }

    pub(crate) fn read<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(self.content.as_ref().map_or("null", |content| content.get()))
    }
}

impl Serialize for CallBody {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.content {
            None => serializer.serialize_str(&self.name),
            Some(content) => {
                let mut map = serializer.serialize_map(Some(1))?;
                map.serialize_entry(&self.name, content)?;
                map.end()
            }
        }
    }
}

impl<'de> Deserialize<'de> for CallBody {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct BodyVisitor;
        impl<'de> Visitor<'de> for BodyVisitor {
            type Value = CallBody;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name, or an object with one key")
            }

            fn visit_str<E: Error>(self, name: &str) -> Result<CallBody, E> {
                Ok(CallBody::bare(name))
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<CallBody, A::Error> {
                let (name, content) = map.next_entry()?.ok_or_else(|| A::Error::custom("empty object"))?;
                if map.next_key::<serde::de::IgnoredAny>()?.is_some() {
                    return Err(A::Error::custom("object with more than one key"));
                }
                Ok(CallBody { name, content: Some(content), attachment: Vec::new() })
            }
        }
        deserializer.deserialize_any(BodyVisitor)
    }
}

/// Produces a response. `None` fails the request.
type RequestHandler = Arc<dyn Fn(CallBody) -> BoxFuture<'static, Option<CallBody>> + Send + Sync>;

/// This node's handlers for requests from other members.
#[derive(Clone, Default)]
pub struct RequestHandlers(BTreeMap<&'static str, RequestHandler>);

impl fmt::Debug for RequestHandlers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl RequestHandlers {
    /// Registers the handler for `kind`. If it returns `None`, the request fails.
    pub fn register<Q, A, F>(&mut self, kind: RequestKind, handler: impl Fn(Q) -> F + Send + Sync + 'static)
    where
        Q: DeserializeOwned,
        A: Serialize + 'static,
        F: Future<Output = Option<A>> + Send + 'static,
    {
        let name = kind.name;
        let handler = move |request: CallBody| -> BoxFuture<'static, Option<CallBody>> {
            match request.read::<Q>() {
                Ok(request) => {
                    let handler = handler(request);
                    Box::pin(async move { CallBody::new(name, &handler.await?).ok() })
                }
                Err(error) => {
                    tracing::warn!(subject = name, %error, "failed to decode request from member");
                    Box::pin(std::future::ready(None))
                }
            }
        };
        self.0.insert(name, Arc::new(handler));
    }

    /// Like [`register`](Self::register), for a handler that takes a clone of `state`.
    pub fn register_with<S, Q, A, F>(&mut self, kind: RequestKind, state: &S, handler: fn(S, Q) -> F)
    where
        S: Clone + Send + Sync + 'static,
        Q: DeserializeOwned + 'static,
        A: Serialize + 'static,
        F: Future<Output = Option<A>> + Send + 'static,
    {
        let state = state.clone();
        self.register(kind, move |request| handler(state.clone(), request));
    }

    pub(crate) fn get(&self, name: &str) -> Option<RequestHandler> {
        self.0.get(name).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_is_a_name_or_a_single_key_object() {
        let read = |text: &str| serde_json::from_str::<CallBody>(text);
        for text in [r#""status""#, r#"{"look":{"a":[1,2]}}"#, r#"{"file":null}"#] {
            assert_eq!(serde_json::to_string(&read(text).unwrap()).unwrap(), text);
        }
        for text in ["{}", r#"{"a":1,"b":2}"#, "7"] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[tokio::test]
    async fn registered_handler_responds() {
        let mut handlers = RequestHandlers::default();
        let kind = RequestKind { name: "double" };
        handlers.register(kind, |number: u32| async move { Some(number * 2) });
        let response = handlers.get("double").unwrap()(CallBody::new("double", &4).unwrap()).await.unwrap();
        assert_eq!((response.name.as_str(), response.read::<u32>().unwrap()), ("double", 8));
        assert!(
            handlers.get("double").unwrap()(CallBody::bare("double")).await.is_none(),
            "the content is not a number"
        );
        assert!(handlers.get("triple").is_none());
    }
}
