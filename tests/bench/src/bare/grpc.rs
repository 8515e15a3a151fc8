//! The bare gRPC server. Like the node, it uses h2 in one task, and sends a response in one system call.

use super::Socket;
use crate::grpc::UNARY;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use http::{HeaderMap, Response};
use muster_protocols::grpc::CorkedSocket;
use std::pin::pin;

const STATUS: HeaderName = HeaderName::from_static("grpc-status");

/// Responds to every unary call with the framed `message`, and leaves the other streams open.
pub(super) async fn serve(stream: Socket, message: Bytes) {
    let socket = CorkedSocket::new(stream);
    let mut calls = pin!(serve_calls(&socket, message));
    // The load generator may close a connection at any time.
    let _ = socket.drive(|context| calls.as_mut().poll(context)).await;
}

async fn serve_calls(socket: &CorkedSocket<Socket>, message: Bytes) -> Result<(), h2::Error> {
    let mut connection = h2::server::handshake(socket).await?;
    let mut open_streams = Vec::new();
    while let Some((request, mut respond)) = connection.accept().await.transpose()? {
        let mut head = Response::new(());
        head.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        let mut response = respond.send_response(head, false)?;
        if request.uri().path() == UNARY {
            response.send_data(message.clone(), false)?;
            response.send_trailers(HeaderMap::from_iter([(STATUS, HeaderValue::from_static("0"))]))?;
        } else {
            open_streams.push((request, response));
        }
    }
    Ok(())
}
