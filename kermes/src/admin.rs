//! The admin socket of a daemon, as Ceph's: a client sends one command and a NUL, and gets the length
//! of the answer in four bytes, big endian, and the answer. Beside it, what is served over HTTP ([`crate::http`]).
//!
//! All of it runs on a thread of its own. It reaches the daemon by questions in a bounded queue, one
//! at a time; a client that sends nothing or never reads costs its connection, for a bounded time.

use crate::asker::{Asker, CLIENT_PATIENCE, What};
use crate::http::{Server, Site};
use anyhow::{Context, bail};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::net::{UnixListener as StdUnixListener, UnixStream as StdUnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio::sync::Semaphore;

/// Clients that are served at once; further ones wait to be accepted.
const CLIENTS_MAX: usize = 16;
/// Bytes of a command.
const COMMAND_MAX: usize = 64 << 10;

/// A socket in the file system, removed when this is dropped.
#[derive(Debug)]
pub struct AdminSocket {
    path: PathBuf,
    listener: StdUnixListener,
}

/// Removes a socket's file when the daemon ends.
#[derive(Debug)]
pub struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

impl AdminSocket {
    /// Binds `path`. The file of a daemon that is gone is replaced; that of one that lives is not.
    ///
    /// # Errors
    /// If a daemon answers there, or the path cannot be bound: it takes at most 107 bytes.
    pub fn bind(path: &Path) -> anyhow::Result<Self> {
        let what = || format!("cannot make the admin socket {}", path.display());
        match StdUnixStream::connect(path) {
            Ok(_) => bail!("{}: another daemon is listening on it", what()),
            Err(e) if e.kind() == ErrorKind::ConnectionRefused => {
                std::fs::remove_file(path).with_context(what)?;
            }
            Err(_) => {}
        }
        let listener = StdUnixListener::bind(path).with_context(what)?;
        listener.set_nonblocking(true).with_context(what)?;
        Ok(Self { path: path.to_owned(), listener })
    }
}

/// What the admin thread serves.
#[derive(Debug, Default)]
pub struct Served {
    pub socket: Option<AdminSocket>,
    /// Over HTTP.
    pub web: Option<(std::net::TcpListener, Site)>,
}

impl Served {
    /// The file to remove when the daemon ends.
    pub fn file(&self) -> Option<SocketFile> {
        self.socket.as_ref().map(|socket| SocketFile(socket.path.clone()))
    }
}

/// Listens for metrics on `addr`.
pub fn listen_metrics(addr: SocketAddr) -> anyhow::Result<std::net::TcpListener> {
    let listener = std::net::TcpListener::bind(addr)
        .with_context(|| format!("cannot listen for metrics on {addr}"))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Serves until the asker's other end is gone; call it on a tokio runtime.
///
/// # Errors
/// If a listener cannot be taken over by the runtime.
pub fn spawn(served: Served, asker: &Asker) -> anyhow::Result<()> {
    if let Some(socket) = served.socket {
        let listener = UnixListener::from_std(socket.listener)?;
        let asker = asker.clone();
        tokio::spawn(serve_all(
            async move || Ok(listener.accept().await?.0),
            move |stream| {
                let asker = asker.clone();
                async move { serve_command(stream, &asker).await }
            },
        ));
    }
    if let Some((listener, site)) = served.web {
        let listener = TcpListener::from_std(listener)?;
        let server = Arc::new(Server::new(site, asker.clone()));
        tokio::spawn(serve_all(
            async move || Ok(listener.accept().await?.0),
            move |stream| {
                let server = server.clone();
                async move { server.serve(stream).await }
            },
        ));
    }
    Ok(())
}

/// Serves the clients that are accepted, at most [`CLIENTS_MAX`] at once, each by itself.
async fn serve_all<S, F>(accept: impl AsyncFn() -> std::io::Result<S>, serve: impl Fn(S) -> F)
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let places = Arc::new(Semaphore::new(CLIENTS_MAX));
    loop {
        let place = places.clone().acquire_owned().await.expect("it is never closed");
        match accept().await {
            Ok(stream) => {
                let served = serve(stream);
                tokio::spawn(async move {
                    let _ = served.await;
                    drop(place);
                });
            }
            // Out of descriptors: trying at once does not help.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn serve_command(mut stream: UnixStream, asker: &Asker) -> anyhow::Result<()> {
    let read = read_command(&mut stream);
    let command = tokio::time::timeout(CLIENT_PATIENCE, read).await??;
    let answer = asker.ask(What::Command(command)).await;
    let length = u32::try_from(answer.len())?.to_be_bytes();
    let write = async {
        stream.write_all(&length).await?;
        stream.write_all(answer.as_bytes()).await
    };
    Ok(tokio::time::timeout(CLIENT_PATIENCE, write).await??)
}

/// Up to a NUL or the end of a line. What begins with a NUL is the oldest form: a number in four
/// bytes, big endian.
async fn read_command(stream: &mut (impl AsyncRead + Unpin)) -> anyhow::Result<String> {
    let mut command = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        let got = stream.read(&mut chunk).await?;
        if got == 0 {
            bail!("the client left in the middle of a command");
        }
        command.extend_from_slice(&chunk[..got]);
        if command[0] == 0 {
            if let Some(number) = command.first_chunk::<4>() {
                return Ok(u32::from_be_bytes(*number).to_string());
            }
        } else if let Some(end) = command.iter().position(|b| matches!(b, 0 | b'\n')) {
            command.truncate(end);
            return Ok(String::from_utf8_lossy(&command).into_owned());
        }
        if command.len() > COMMAND_MAX {
            bail!("a command is longer than {COMMAND_MAX} bytes");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::asker::asker;

    async fn answer(bytes: &[u8]) -> anyhow::Result<String> {
        read_command(&mut &bytes[..]).await
    }

    #[test]
    fn commands_end_with_nul_or_line_and_old_ones_are_numbers() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            assert_eq!(answer(b"{\"prefix\": \"0\"}\0").await.unwrap(), "{\"prefix\": \"0\"}");
            assert_eq!(answer(b"perf dump\nrest").await.unwrap(), "perf dump");
            assert_eq!(answer(&[0, 0, 0, 1]).await.unwrap(), "1");
            assert!(answer(b"perf du").await.is_err());
            assert!(answer(&[b'x'; COMMAND_MAX + 4096]).await.is_err());
        });
    }

    #[test]
    fn a_client_that_says_or_reads_nothing_hinders_nobody() {
        let path = std::env::temp_dir().join(format!("kermes-admin-{}.asok", std::process::id()));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let served = Served { socket: Some(AdminSocket::bind(&path).unwrap()), web: None };
            let _file = served.file();
            // A daemon that lives is not replaced.
            assert!(AdminSocket::bind(&path).is_err());
            let (asker, mut questions) = asker();
            spawn(served, &asker).unwrap();
            tokio::spawn(async move {
                while let Some(question) = questions.recv().await {
                    // More than a socket's buffers hold.
                    let _ = question.answer.send("x".repeat(8 << 20));
                }
            });
            let mut idle = Vec::new();
            for i in 0..CLIENTS_MAX - 1 {
                let mut stream = UnixStream::connect(&path).await.unwrap();
                if i % 2 == 0 {
                    stream.write_all(b"help\0").await.unwrap();
                }
                idle.push(stream);
            }
            let mut stream = UnixStream::connect(&path).await.unwrap();
            stream.write_all(b"help\0").await.unwrap();
            let mut all = Vec::new();
            let read = stream.read_to_end(&mut all);
            tokio::time::timeout(Duration::from_secs(5), read).await.unwrap().unwrap();
            assert_eq!(all.len(), 4 + (8 << 20));
            assert_eq!(u32::from_be_bytes(all[..4].try_into().unwrap()), 8 << 20);
        });
        assert!(!path.exists());
        // What a daemon that was killed left behind is replaced.
        drop(StdUnixListener::bind(&path).unwrap());
        // A child that another test has just forked keeps the listener open until it executes its program.
        while std::os::unix::net::UnixStream::connect(&path).is_ok() {
            std::thread::sleep(Duration::from_millis(10));
        }
        drop(AdminSocket::bind(&path).unwrap());
        std::fs::remove_file(&path).unwrap();
    }
}
