//! An HTTP server whose answers the test writes byte by byte.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;

use super::node::ADDRESS;

/// Runs until the test's process ends.
pub(crate) struct Server {
    pub(crate) port: u16,
    /// The number of each request's connection, and its head.
    requests: Arc<Mutex<Vec<(usize, String)>>>,
}

impl Server {
    /// Serves each connection on its own thread. `answer` gets the number of the request, from 1. If it fails, the
    /// connection is closed.
    pub(crate) fn start(
        answer: impl Fn(&mut TcpStream, usize) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        Self::with(true, answer)
    }

    /// Unless `is_concurrent`, serves one connection until the client closes it, and only then the next.
    pub(crate) fn with(
        is_concurrent: bool,
        answer: impl Fn(&mut TcpStream, usize) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind((ADDRESS, 0)).unwrap();
        let server = Self {
            port: listener.local_addr().unwrap().port(),
            requests: Arc::default(),
        };
        let requests = server.requests.clone();
        let serve = Arc::new(move |connection: usize, stream: TcpStream| {
            let mut reader = BufReader::new(stream);
            loop {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    if reader.read_line(&mut head).unwrap_or(0) == 0 {
                        return;
                    }
                }
                let number = {
                    let mut requests = requests.lock();
                    requests.push((connection, head));
                    requests.len()
                };
                if answer(reader.get_mut(), number).is_err() {
                    return;
                }
            }
        });
        std::thread::spawn(move || {
            for (connection, stream) in listener.incoming().flatten().enumerate() {
                let serve = serve.clone();
                let thread = std::thread::spawn(move || serve(connection, stream));
                if !is_concurrent {
                    thread.join().unwrap();
                }
            }
        });
        server
    }

    pub(crate) fn requests(&self) -> Vec<(usize, String)> {
        self.requests.lock().clone()
    }
}

pub(crate) fn send(stream: &mut TcpStream, body: &str) -> io::Result<()> {
    let length = body.len();
    let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{body}");
    stream.write_all(answer.as_bytes())
}

/// Answers with the number of the request as `queue`, and its negative as `other`.
pub(crate) fn count(stream: &mut TcpStream, number: usize) -> io::Result<()> {
    let body = format!(
        "# TYPE queue gauge\nqueue{{model=\"a\",user=\"secret\"}} {number}\nother -{number}\n"
    );
    send(stream, &body)
}
