//! Typed identifiers, parsed once at the edge.

use crate::base::hash::{KeyedState, MapWithHasher, SetWithHasher};
use arcstr::ArcStr;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

/// The namespace used when a request names none. Source: Nacos `Constants.DEFAULT_NAMESPACE_ID`.
pub const PUBLIC: &str = "public";
/// The group used when a request names none. Source: Nacos `Constants.DEFAULT_GROUP`.
pub const DEFAULT_GROUP: &str = "DEFAULT_GROUP";
/// The cluster an instance belongs to when it names none.
/// Source: Nacos `UtilsAndCommons.DEFAULT_CLUSTER_NAME`.
pub const DEFAULT_CLUSTER: &str = "DEFAULT";
/// Between group and name in a grouped service name. Source: Nacos `Constants.SERVICE_INFO_SPLITER`.
pub const GROUP_SEPARATOR: &str = "@@";

/// Identity of a service: namespace, group and name. Cheap to clone, to compare with a clone, and to look up.
#[derive(Clone, PartialEq, Eq)]
pub struct ServiceKey(Arc<ServiceKeyInner>);

#[derive(PartialEq, Eq)]
struct ServiceKeyInner {
    /// Precomputed: one registration looks up its service ten times.
    hash: u64,
    /// The namespace followed by `group@@name`.
    text: Box<str>,
    /// Byte offsets of the group and the name.
    group: u32,
    name: u32,
}

/// Serialized form and sort order of a key.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct ServiceKeyParts<'a> {
    #[serde(borrow)]
    namespace: Cow<'a, str>,
    #[serde(borrow)]
    group: Cow<'a, str>,
    #[serde(borrow)]
    name: Cow<'a, str>,
}

impl From<ServiceKeyParts<'_>> for ServiceKey {
    fn from(ServiceKeyParts { namespace, group, name }: ServiceKeyParts<'_>) -> Self {
        let text: Box<str> = [&namespace, &group, GROUP_SEPARATOR, &name].concat().into();
        let group = namespace.len() as u32;
        let name = (text.len() - name.len()) as u32;
        // A single write, because each one has a fixed cost.
        let mut hasher = KeyedState.build_hasher();
        hasher.write(text.as_bytes());
        Self(Arc::new(ServiceKeyInner { hash: hasher.finish() ^ u64::from(group), text, group, name }))
    }
}

/// Hasher that uses the precomputed hash of a [`ServiceKey`] unchanged. Not for other key types.
#[derive(Debug, Default)]
pub struct PassThroughHasher(u64);

impl Hasher for PassThroughHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = KeyedState.hash_one((self.0, bytes));
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

/// A map by service that hashes no text.
pub type ServiceMap<T> = MapWithHasher<ServiceKey, T, BuildHasherDefault<PassThroughHasher>>;
/// A set of services that hashes no text.
pub type ServiceKeySet = SetWithHasher<ServiceKey, BuildHasherDefault<PassThroughHasher>>;

impl Ord for ServiceKey {
    fn cmp(&self, other: &Self) -> Ordering {
        // If the parts begin at the same offsets, the texts have the same order.
        if (self.0.group, self.0.name) == (other.0.group, other.0.name) {
            return self.0.text.cmp(&other.0.text);
        }
        self.parts().cmp(&other.parts())
    }
}

impl PartialOrd for ServiceKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for ServiceKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0.hash);
    }
}

impl Serialize for ServiceKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.parts().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ServiceKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        ServiceKeyParts::deserialize(deserializer).map(Self::from)
    }
}

impl ServiceKey {
    /// Creates a key. A blank namespace or group takes its default.
    pub fn new(namespace: &str, group: &str, name: &str) -> Self {
        let namespace = or_default(namespace, PUBLIC);
        let group = or_default(group, DEFAULT_GROUP);
        ServiceKeyParts { namespace: namespace.into(), group: group.into(), name: trimmed(name).into() }
            .into()
    }

    /// Parses `group@@name`. A bare name belongs to `DEFAULT_GROUP`.
    pub fn from_grouped(namespace: &str, grouped: &str) -> Self {
        match split_grouped(grouped) {
            Some((group, name)) => Self::new(namespace, group, name),
            None => Self::new(namespace, DEFAULT_GROUP, grouped),
        }
    }

    /// Returns the namespace id.
    pub fn namespace(&self) -> &str {
        &self.0.text[..self.0.group as usize]
    }

    /// Returns the group.
    pub fn group(&self) -> &str {
        &self.0.text[self.0.group as usize..self.0.name as usize - GROUP_SEPARATOR.len()]
    }

    /// Returns the name without its group.
    pub fn name(&self) -> &str {
        &self.0.text[self.0.name as usize..]
    }

    /// Returns `group@@name`, the form that HTTP v1 and instances use.
    pub fn as_grouped(&self) -> &str {
        &self.0.text[self.0.group as usize..]
    }

    /// Returns `group@@name` as an owned string.
    pub fn grouped(&self) -> String {
        self.as_grouped().to_owned()
    }

    fn parts(&self) -> ServiceKeyParts<'_> {
        ServiceKeyParts {
            namespace: self.namespace().into(),
            group: self.group().into(),
            name: self.name().into(),
        }
    }
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}{GROUP_SEPARATOR}{}", self.namespace(), self.group(), self.name())
    }
}

impl fmt::Debug for ServiceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Splits `G@@s` into `(G, s)` at the first separator.
pub fn split_grouped(name: &str) -> Option<(&str, &str)> {
    // Hot path: setting up a substring search costs more than scanning a short name.
    let at =
        name.as_bytes().windows(GROUP_SEPARATOR.len()).position(|pair| pair == GROUP_SEPARATOR.as_bytes())?;
    Some((&name[..at], &name[at + GROUP_SEPARATOR.len()..]))
}

/// [`str::trim`] with a fast path for text that starts and ends with a visible ASCII character.
#[inline]
pub fn trimmed(text: &str) -> &str {
    let is_graphic = |byte: Option<&u8>| byte.is_none_or(u8::is_ascii_graphic);
    if is_graphic(text.as_bytes().first()) && is_graphic(text.as_bytes().last()) { text } else { text.trim() }
}

fn or_default<'a>(text: &'a str, default: &'a str) -> &'a str {
    let text = trimmed(text);
    if text.is_empty() { default } else { text }
}

/// Returns the cluster name, or [`DEFAULT_CLUSTER`] if it is empty. The default, which nearly all instances
/// use, does not allocate.
pub fn cluster(name: &str) -> ArcStr {
    if name.is_empty() || name == DEFAULT_CLUSTER { arcstr::literal!(DEFAULT_CLUSTER) } else { name.into() }
}

/// Identifies a client that publishes or subscribes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientId {
    /// An address over HTTP or UDP: `ip:port#true`, or `ip:port#false` for persistent instances.
    Address {
        /// `ip:port`
        address: ArcStr,
        /// False for the client that holds a persistent instance.
        ephemeral: bool,
    },
    /// A connection that lives as long as its transport: `<ms>_<ip>_<port>`.
    Connection(ArcStr),
}

impl Hash for ClientId {
    /// Hashes only the text: each write has a fixed cost, and at most three clients share a text.
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self.text().as_bytes());
    }
}

impl ClientId {
    /// Returns the id of the HTTP client at `ip:port`.
    pub fn address(ip: &str, port: u16, ephemeral: bool) -> Self {
        Self::Address { address: [ip, ":", itoa::Buffer::new().format(port)].concat().into(), ephemeral }
    }

    /// Returns the address or the id of the connection.
    pub(crate) fn text(&self) -> &str {
        let (Self::Address { address: text, .. } | Self::Connection(text)) = self;
        text
    }

    /// Returns whether the client's instances are ephemeral.
    pub fn is_ephemeral(&self) -> bool {
        !matches!(self, Self::Address { ephemeral: false, .. })
    }

    /// Returns the IP address and port as text. For a connection they are taken from its id.
    pub fn ip_and_port(&self) -> (&str, &str) {
        match self {
            Self::Address { address, .. } => address.rsplit_once(':').unwrap_or((address, "0")),
            Self::Connection(id) => {
                let rest = id.split_once('_').map_or(&**id, |(_, rest)| rest);
                rest.rsplit_once('_').unwrap_or((rest, "0"))
            }
        }
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address { address, ephemeral } => write!(f, "{address}#{ephemeral}"),
            Self::Connection(id) => f.write_str(id),
        }
    }
}

impl fmt::Debug for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for ClientId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ClientId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(D::Error::custom)
    }
}

impl FromStr for ClientId {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(match text.split_once('#') {
            Some((address, flag)) => Self::Address { address: address.into(), ephemeral: flag != "false" },
            None => Self::Connection(text.into()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n001_n002_blank_namespace_and_group_take_their_defaults() {
        assert_eq!(ServiceKey::new(" ", "", "orders"), ServiceKey::new("public", "DEFAULT_GROUP", "orders"));
    }

    #[test]
    fn n004_a_grouped_name_and_a_separate_group_are_the_same_service() {
        assert_eq!(ServiceKey::from_grouped("", "G1@@orders"), ServiceKey::new("public", "G1", "orders"));
    }

    #[test]
    fn n006_n007_group_and_namespace_are_part_of_the_identity() {
        assert_ne!(ServiceKey::new("", "G1", "orders"), ServiceKey::new("", "G2", "orders"));
        assert_ne!(ServiceKey::new("a", "G1", "orders"), ServiceKey::new("b", "G1", "orders"));
    }

    #[test]
    fn keys_compare_by_part() {
        let keys = [("a", "b", "c@@d"), ("a", "b@@c", "d"), ("a", "bz", "d"), ("ab", "z", "d")];
        let keys = keys.map(|(namespace, group, name)| ServiceKey::new(namespace, group, name));
        assert!(keys.windows(2).all(|pair| pair[0] != pair[1] && pair[0].cmp(&pair[1]).is_lt()));
        let stored = r#"{"namespace":"a","group":"b@@c","name":"d"}"#;
        assert_eq!(serde_json::to_string(&keys[1]).unwrap(), stored);
        assert_eq!(serde_json::from_str::<ServiceKey>(stored).unwrap(), keys[1]);
    }

    #[test]
    fn n008_the_namespace_default_is_not_public() {
        assert_ne!(ServiceKey::new("default", "", "orders"), ServiceKey::new("", "", "orders"));
    }

    #[test]
    fn client_ids_round_trip() {
        for text in ["10.0.0.5:8080#true", "10.0.0.5:8080#false", "1700000000000_10.0.0.9_55123"] {
            let id: ClientId = text.parse().unwrap();
            assert_eq!(id.to_string(), text);
        }
        let id: ClientId = "1700000000000_10.0.0.9_55123".parse().unwrap();
        assert_eq!(id.ip_and_port(), ("10.0.0.9", "55123"));
    }
}
