//! The gRPC front end against bare tonic servers: calls, pushes, connections, and what happens after a restart.

mod bare;
mod connections;
mod crowd;
mod fanout;
pub(crate) mod payload;
mod storm;
mod subscriber;
mod unary;
mod wire;

pub(crate) use bare::serve;
pub(crate) use connections::{NAME as CONNECTIONS, idle_kb, run as connections};
pub(crate) use crowd::{Manner, run as crowd};
pub(crate) use fanout::{NAME as FANOUT, pushed, run as fanout};
pub(crate) use storm::{NAME as STORM, clients, run as storm};
pub(crate) use subscriber::Subscriber;
pub(crate) use unary::{NAME as UNARY, config, publishers, run as unary};
pub(crate) use wire::kind;
