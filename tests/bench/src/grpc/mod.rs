//! gRPC clients for Nacos and etcd.

mod client;
pub(crate) mod etcd;
pub(crate) mod payload;
mod session;
mod wire;

pub(crate) use client::{Client, SUCCESS, UNARY};
pub(crate) use session::Session;
pub(crate) use wire::{Frame, Message, Messages, Transport};
