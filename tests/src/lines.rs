//! A scripted line-based server, for probes that send one line and expect another.

use crate::wait::pause;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Behaviour on each connection.
#[derive(Clone, Debug)]
pub enum LineScript {
    /// Reads a line, sends these chunks and closes.
    Respond(Vec<Vec<u8>>),
    /// Sends this greeting, then closes when the peer does.
    Greet(Vec<u8>),
    /// Reads a line and closes.
    Close,
    /// Closes with the line unread, so that the peer sees a reset.
    Reset,
    /// Sends nothing until the peer closes.
    Hang,
}

impl LineScript {
    /// Responds with a single chunk.
    pub fn respond(bytes: impl Into<Vec<u8>>) -> Self {
        Self::Respond(vec![bytes.into()])
    }
}

/// The server.
#[derive(Debug)]
pub struct LineTarget {
    /// Its port on 127.0.0.1.
    pub port: u16,
    shared: Arc<LineServerState>,
}

#[derive(Debug)]
struct LineServerState {
    script: Mutex<LineScript>,
    received: Mutex<Vec<String>>,
    stop: AtomicBool,
}

impl LineTarget {
    /// Serves on a free port.
    pub fn open(script: LineScript) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("bound").port();
        let shared = Arc::new(LineServerState {
            script: Mutex::new(script),
            received: Mutex::default(),
            stop: AtomicBool::new(false),
        });
        let serving = shared.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().filter_map(Result::ok) {
                if serving.stop.load(Ordering::SeqCst) {
                    return;
                }
                let serving = serving.clone();
                std::thread::spawn(move || serving.serve(stream));
            }
        });
        Self { port, shared }
    }

    /// Sets the script for new connections.
    pub fn set_script(&self, script: LineScript) {
        *self.shared.script.lock().expect("lock is not poisoned") = script;
    }

    /// Returns the lines received, with their terminators.
    pub fn received(&self) -> Vec<String> {
        self.shared.received.lock().expect("lock is not poisoned").clone()
    }
}

impl Drop for LineTarget {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::SeqCst);
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}

impl LineServerState {
    /// Ignores I/O errors, since the peer may disconnect at any time.
    fn serve(&self, mut stream: TcpStream) {
        let script = self.script.lock().expect("lock is not poisoned").clone();
        let _ = stream.set_nodelay(true);
        match script {
            LineScript::Respond(chunks) => {
                self.read_line(&stream);
                for (nth, chunk) in chunks.iter().enumerate() {
                    if nth > 0 {
                        // Discourage coalescing of the chunks. The response is the same either way.
                        pause(Duration::from_millis(10));
                    }
                    let _ = stream.write_all(chunk);
                }
            }
            LineScript::Greet(bytes) => {
                let _ = stream.write_all(&bytes);
                let _ = stream.read(&mut [0]);
            }
            LineScript::Close => self.read_line(&stream),
            LineScript::Reset => {
                let _ = stream.peek(&mut [0]);
            }
            LineScript::Hang => {
                let _ = stream.read_to_end(&mut Vec::new());
            }
        }
    }

    fn read_line(&self, stream: &TcpStream) {
        let mut line = String::new();
        if BufReader::new(stream).read_line(&mut line).is_ok() {
            self.received.lock().expect("lock is not poisoned").push(line);
        }
    }
}
