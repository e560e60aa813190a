//! What daemons answer over HTTP: metrics, and a monitor its web page too. Read only, one request a
//! connection, and nothing of what a client sends is kept but the path.

use crate::asker::{Asker, CLIENT_PATIENCE, DAEMON_PATIENCE, What};
use bytes::Bytes;
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;

/// Bytes of a request's head.
const HEAD_MAX: usize = 8 << 10;
/// An answer is given again for so long: many who look cost a daemon no more than one.
const FRESH: Duration = Duration::from_secs(1);

const PAGE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
const SCRIPT: &str = include_str!("page/page.js");
const ICON: &str = include_str!("page/icon.svg");

/// Only its own files and its own data, and no other site may show it or read it.
const GUARDS: [(&str, &str); 5] = [
    (
        "Content-Security-Policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Referrer-Policy", "no-referrer"),
    ("X-Content-Type-Options", "nosniff"),
    ("Cache-Control", "no-store"),
];

const TEXT: &str = "text/plain; charset=utf-8";
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What is served, by the kind of daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Site {
    Metrics,
    /// Metrics, the page, and its data.
    Page,
}

/// The last answer of the daemon.
#[derive(Debug, Default)]
struct Recent(Mutex<Option<(Instant, String)>>);

impl Recent {
    /// While one client's question is under way, others wait for the same answer.
    async fn get(&self, asker: &Asker, what: What) -> String {
        let mut last = self.0.lock().await;
        if let Some((at, text)) = &*last
            && at.elapsed() < FRESH
        {
            return text.clone();
        }
        let text = asker.ask(what).await;
        *last = Some((Instant::now(), text.clone()));
        text
    }
}

#[derive(Debug)]
pub struct Server {
    site: Site,
    asker: Asker,
    metrics: Recent,
    status: Recent,
}

struct Answer {
    status: StatusCode,
    kind: &'static str,
    body: String,
}

impl Answer {
    fn ok(kind: &'static str, body: impl Into<String>) -> Self {
        Self { status: StatusCode::OK, kind, body: body.into() }
    }
    /// What the daemon said, or that it said nothing.
    fn of_daemon(kind: &'static str, body: String) -> Self {
        match body.starts_with("ERROR") {
            true => Self { status: StatusCode::SERVICE_UNAVAILABLE, kind: TEXT, body },
            false => Self::ok(kind, body),
        }
    }
}

impl Server {
    pub fn new(site: Site, asker: Asker) -> Self {
        Self { site, asker, metrics: Recent::default(), status: Recent::default() }
    }

    /// Answers one request.
    ///
    /// # Errors
    /// If the client sends no request, or takes longer than it may.
    pub async fn serve(&self, stream: impl AsyncRead + AsyncWrite + Unpin) -> anyhow::Result<()> {
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(CLIENT_PATIENCE)
            .max_buf_size(HEAD_MAX)
            .keep_alive(false)
            .half_close(true)
            .title_case_headers(true)
            .serve_connection(TokioIo::new(stream), service_fn(|request| self.respond(request)));
        // The request, the daemon's reply and the response each have their time.
        Ok(tokio::time::timeout(2 * CLIENT_PATIENCE + DAEMON_PATIENCE, connection).await??)
    }

    async fn respond<B>(&self, request: Request<B>) -> hyper::http::Result<Response<Full<Bytes>>> {
        let (request, _) = request.into_parts();
        let Answer { status, kind, body } = match request.method {
            Method::GET | Method::HEAD => self.answer(request.uri.path()).await,
            _ => Answer {
                status: StatusCode::METHOD_NOT_ALLOWED,
                kind: TEXT,
                body: "this can only be read, with GET\n".into(),
            },
        };
        let mut response = Response::builder().status(status).header("Content-Type", kind);
        for (name, value) in GUARDS {
            response = response.header(name, value);
        }
        response.body(body.into())
    }

    async fn answer(&self, path: &str) -> Answer {
        match (self.site, path) {
            (_, "/metrics") => {
                Answer::of_daemon(METRICS, self.metrics.get(&self.asker, What::Metrics).await)
            }
            (Site::Page, "/") => Answer::ok("text/html; charset=utf-8", PAGE),
            (Site::Page, "/page.css") => Answer::ok("text/css; charset=utf-8", STYLE),
            (Site::Page, "/page.js") => Answer::ok("text/javascript; charset=utf-8", SCRIPT),
            (Site::Page, "/icon.svg") => Answer::ok("image/svg+xml", ICON),
            (Site::Page, "/api/status") => {
                let text = self.status.get(&self.asker, What::Status).await;
                Answer::of_daemon("application/json", text)
            }
            _ => Answer {
                status: StatusCode::NOT_FOUND,
                kind: TEXT,
                body: "metrics are at /metrics\n".into(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::asker::{Question, asker};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// The answer to what a client sends before it closes its end.
    async fn answer(server: &Server, request: &[u8]) -> anyhow::Result<String> {
        let (mut client, end) = tokio::io::duplex(1 << 20);
        client.write_all(request).await?;
        client.shutdown().await?;
        server.serve(end).await?;
        let mut answer = String::new();
        client.read_to_string(&mut answer).await?;
        Ok(answer)
    }

    #[test]
    fn only_what_is_there_is_served_and_the_daemon_is_asked_once() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let (asker, mut questions) = asker();
            let asked = tokio::spawn(async move {
                let mut count = 0;
                while let Some(Question { what, answer }) = questions.recv().await {
                    count += 1;
                    let _ = answer.send(format!("{what:?}"));
                }
                count
            });
            let server = Server::new(Site::Page, asker.clone());
            for (request, wanted) in [
                ("GET / HTTP/1.1\r\n\r\n", "<!doctype html>"),
                ("GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n", "\r\n\r\nMetrics"),
                ("GET /metrics?x=1 HTTP/1.0\r\n\r\n", "version=0.0.4"),
                ("GET /api/status HTTP/1.1\r\n\r\n", "\r\n\r\nStatus"),
                ("POST /api/status HTTP/1.1\r\n\r\n", "405 "),
                ("GET /../etc/passwd HTTP/1.1\r\n\r\n", "404 "),
            ] {
                let text = answer(&server, request.as_bytes()).await.unwrap();
                assert!(text.contains(wanted), "{request:?}: {text}");
                assert!(text.contains("default-src 'none'"), "{text}");
            }
            let head = answer(&server, b"HEAD / HTTP/1.1\r\n\r\n").await.unwrap();
            assert!(head.ends_with("\r\n\r\n") && head.contains(&format!("{}\r\n", PAGE.len())));
            assert!(answer(&server, b"GET / HTTP/1.1\r\n").await.is_err());
            assert!(answer(&server, b"\0\x01 \r\n\r\n").await.is_err());
            assert!(answer(&server, &[b'x'; 2 * HEAD_MAX]).await.is_err());
            let plain = Server::new(Site::Metrics, asker.clone());
            assert!(answer(&plain, b"GET / HTTP/1.1\r\n\r\n").await.unwrap().contains(" 404 "));
            drop((server, plain, asker));
            assert_eq!(asked.await.unwrap(), 2, "metrics twice within a second are one question");
        });
    }

    #[test]
    fn the_page_has_nothing_from_elsewhere() {
        for text in [PAGE, STYLE, SCRIPT, ICON] {
            let links = text.replace("http://www.w3.org/2000/svg", "");
            assert!(!links.contains("https:") && !links.contains("@import"));
            // The policy forbids both.
            assert!(!text.contains("<style") && !text.contains(" style=\""));
        }
    }
}
