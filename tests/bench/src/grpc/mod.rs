//! gRPC clients for Nacos and etcd.

mod client;
pub(crate) mod etcd;
pub(crate) mod payload;
mod wire;

pub(crate) use client::{Client, SUCCESS, UNARY};
pub(crate) use wire::{Frame, Message, Messages, Transport};
