//! A proxy that interrupts a command after a number of bytes.

use std::io::{self, BufRead, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The connection closes, and so does each later one.
    Broken,
    /// The same, but it looks like an end: answers are HTTP/1.0 without a length, and stop after a whole line or event.
    Disguised,
    /// The node gets the signal to stop, and the proxy forwards whatever still comes.
    Stop,
}

pub struct Proxy<'a> {
    pub node: &'a str,
    pub cut: Cut,
    /// Bytes in the bodies of requests and answers until the cut.
    pub budget: usize,
    pub stop_node: &'a (dyn Fn() + Sync),
}

impl Proxy<'_> {
    /// Serves while `command` runs with the proxy's address. Returns its result, and the bytes that have passed.
    pub fn during<T>(self, command: impl FnOnce(&str) -> T) -> (T, usize) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let is_done = AtomicBool::new(false);

        std::thread::scope(|scope| {
            let serving = scope.spawn(|| {
                let mut passed = 0;
                for client in listener.incoming().take_while(|_| !is_done.load(Ordering::SeqCst)) {
                    let _either_side_may_leave = self.forward(&client.unwrap(), &mut passed);
                }
                passed
            });

            let result = command(&address);
            is_done.store(true, Ordering::SeqCst);
            TcpStream::connect(&address).unwrap();
            (result, serving.join().unwrap())
        })
    }

    fn forward(&self, mut client: &TcpStream, passed: &mut usize) -> io::Result<()> {
        let mut request = BufReader::new(client);
        let mut head = read_head(&mut request)?.concat();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
        request.read_exact(&mut body)?;
        self.spend(passed, body.len())?;

        if self.cut == Cut::Disguised {
            head = head.replacen("HTTP/1.1", "HTTP/1.0", 1);
        }
        let mut node = TcpStream::connect(self.node.trim_start_matches("http://"))?;
        node.write_all(&[head.as_bytes(), b"connection: close\r\n\r\n", &body].concat())?;

        let mut answer = BufReader::new(node);
        let mut head = read_head(&mut answer)?;
        head.retain(|line| self.cut != Cut::Disguised || !line.starts_with("content-length"));
        let head = head.concat() + "\r\n";
        client.write_all(head.as_bytes())?;

        let boundary: &[u8] = if head.contains("text/event-stream") { b"\n\n" } else { b"\n" };
        loop {
            let mut piece = Vec::new();
            while !piece.ends_with(boundary) && answer.read_until(b'\n', &mut piece)? > 0 {}
            if piece.is_empty() {
                return Ok(());
            }
            self.spend(passed, piece.len())?;
            client.write_all(&piece)?;
        }
    }

    /// Fails if these bytes must not pass.
    fn spend(&self, passed: &mut usize, bytes: usize) -> io::Result<()> {
        let was_cut = *passed > self.budget;
        *passed += bytes;
        if *passed <= self.budget {
            return Ok(());
        }

        if self.cut != Cut::Stop {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        if !was_cut {
            (self.stop_node)();
        }
        Ok(())
    }
}

/// The lines before the empty one, with their line ends.
fn read_head(stream: &mut impl BufRead) -> io::Result<Vec<String>> {
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if line == "\r\n" {
            return Ok(lines);
        }
        lines.push(line);
    }
}
