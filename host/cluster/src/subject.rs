//! Requests between members that other crates define, and their handlers, registered by name.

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
pub struct Subject {
    /// Name on the wire.
    pub name: &'static str,
    /// Whether every release supports it. Other requests are sent only to members that accept unknown calls;
    /// older releases would close the connection.
    pub is_old: bool,
}

/// A name with optional content: `"status"` or `{"look":…}`.
#[derive(Clone, Debug)]
pub(crate) struct Body {
    pub(crate) name: String,
    pub(crate) content: Option<Box<RawValue>>,
    /// Raw bytes sent after the JSON of a call; see `MemberFrame::encode`.
    pub(crate) attachment: Vec<u8>,
}

impl Body {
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

impl Serialize for Body {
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

impl<'de> Deserialize<'de> for Body {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader;
        impl<'de> Visitor<'de> for Reader {
            type Value = Body;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name, or an object with one key")
            }

            fn visit_str<E: Error>(self, name: &str) -> Result<Body, E> {
                Ok(Body::bare(name))
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Body, A::Error> {
                let (name, content) =
                    map.next_entry()?.ok_or_else(|| A::Error::custom("empty object"))?;
                if map.next_key::<serde::de::IgnoredAny>()?.is_some() {
                    return Err(A::Error::custom("object with more than one key"));
                }
                Ok(Body { name, content: Some(content), attachment: Vec::new() })
            }
        }
        deserializer.deserialize_any(Reader)
    }
}

/// Produces a response. With `None`, nothing is sent and the caller times out.
type Answerer = Arc<dyn Fn(Body) -> BoxFuture<'static, Option<Body>> + Send + Sync>;

/// This node's handlers for requests from other members.
#[derive(Clone, Default)]
pub struct Answers(BTreeMap<&'static str, Answerer>);

impl fmt::Debug for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Answers {
    /// Registers the handler for `subject`. If it returns `None`, no response is sent.
    pub fn on<Q, A, F>(&mut self, subject: Subject, answer: impl Fn(Q) -> F + Send + Sync + 'static)
    where
        Q: DeserializeOwned,
        A: Serialize + 'static,
        F: Future<Output = Option<A>> + Send + 'static,
    {
        let name = subject.name;
        let answer = move |question: Body| -> BoxFuture<'static, Option<Body>> {
            match question.read::<Q>() {
                Ok(question) => {
                    let answer = answer(question);
                    Box::pin(async move { Body::new(name, &answer.await?).ok() })
                }
                Err(error) => {
                    tracing::warn!(subject = name, %error, "failed to decode request from member");
                    Box::pin(std::future::ready(None))
                }
            }
        };
        self.0.insert(name, Arc::new(answer));
    }

    pub(crate) fn to(&self, name: &str) -> Option<Answerer> {
        self.0.get(name).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_a_name_or_an_object_with_one() {
        let read = |text: &str| serde_json::from_str::<Body>(text);
        for text in [r#""status""#, r#"{"look":{"a":[1,2]}}"#, r#"{"file":null}"#] {
            assert_eq!(serde_json::to_string(&read(text).unwrap()).unwrap(), text);
        }
        for text in ["{}", r#"{"a":1,"b":2}"#, "7"] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[tokio::test]
    async fn who_can_answer_does() {
        let mut answers = Answers::default();
        let subject = Subject { name: "double", is_old: false };
        answers.on(subject, |number: u32| async move { Some(number * 2) });
        let answer = answers.to("double").unwrap()(Body::new("double", &4).unwrap()).await.unwrap();
        assert_eq!((answer.name.as_str(), answer.read::<u32>().unwrap()), ("double", 8));
        assert!(answers.to("double").unwrap()(Body::bare("double")).await.is_none(), "it is no number");
        assert!(answers.to("triple").is_none());
    }
}
