//! Reads the data of a Nacos installation, from an SQL dump or over HTTP.
//!
//! Open a [`Dump`] or connect to a [`Server`], wrap it in a [`Source`], and [read](Source::read) its
//! [`Record`]s as often as needed. Contents are streamed. Reading never writes to the source.

mod error;
mod http;
mod normalize;
mod notice;
mod record;
mod selection;
mod source;
mod sql;

pub use self::http::{Connection, Publication, Publishers, ServiceCache};
pub use self::http::{Digest, Endpoint, Finding, Server, ServerOptions, Verification};
pub use error::Error;
pub use notice::{Effect, Notice, NoticeKind};
pub use record::{
    Config, Gray, History, Instance, Namespace, Operation, Password, Permission, Record, RoleBinding,
    Service, ServiceName, User, Version, is_encrypted,
};
pub use selection::Selection;
pub use source::{Records, Source};
pub use sql::{Dialect, Dump, DumpOptions};
