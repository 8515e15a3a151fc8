//! The fuzz targets, in one program so that the node is linked once.

mod configs;
mod dns;
mod dumps;
mod grpc_health;
mod id_tokens;
mod manifests;
mod payload;
mod requests;
mod sites;
mod stream;
