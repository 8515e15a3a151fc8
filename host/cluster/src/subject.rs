//! What members ask each other beside what this crate does itself. Whoever can answer says so by name.

use futures_util::future::BoxFuture;
use serde::de::{DeserializeOwned, Deserializer, Error, MapAccess, Visitor};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Something to ask another member.
#[derive(Clone, Copy, Debug)]
pub struct Subject {
    /// its name on the wire
    pub name: &'static str,
    /// whether members of every release know it. Others are asked only when they answer what they do not know: a release
    /// that does not ends the connection
    pub is_old: bool,
}

/// A name, and what is said with it: `"status"` or `{"look":…}`.
#[derive(Clone, Debug)]
pub(crate) struct Body {
    pub(crate) name: String,
    pub(crate) content: Option<Box<RawValue>>,
    /// bytes that travel behind the JSON of a call; see `Frame::encode`
    pub(crate) attachment: Vec<u8>,
}

impl Body {
    pub(crate) fn new(name: &str, content: &impl Serialize) -> serde_json::Result<Self> {
        Ok(Self::raw(name, to_raw_value(content)?))
    }

    /// With content that is JSON already.
    pub(crate) fn raw(name: &str, content: Box<RawValue>) -> Self {
        Self { content: Some(content), ..Self::bare(name) }
    }

    /// Without anything to say.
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
                f.write_str("a name, or an object with one")
            }

            fn visit_str<E: Error>(self, name: &str) -> Result<Body, E> {
                Ok(Body::bare(name))
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Body, A::Error> {
                let (name, content) =
                    map.next_entry()?.ok_or_else(|| A::Error::custom("an object without a name"))?;
                if map.next_key::<serde::de::IgnoredAny>()?.is_some() {
                    return Err(A::Error::custom("an object with several names"));
                }
                Ok(Body { name, content: Some(content), attachment: Vec::new() })
            }
        }
        deserializer.deserialize_any(Reader)
    }
}

/// Makes an answer; none where there is none to give, and whoever asked waits for his deadline.
type Answerer = Arc<dyn Fn(Body) -> BoxFuture<'static, Option<Body>> + Send + Sync>;

/// What this node answers other members.
#[derive(Clone, Default)]
pub struct Answers(BTreeMap<&'static str, Answerer>);

impl fmt::Debug for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Answers {
    /// Answers questions of `subject` with what `answer` makes of them; none is no answer.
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
                    tracing::warn!(subject = name, %error, "a question of a member cannot be read");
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
