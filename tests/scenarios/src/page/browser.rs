//! Chromium without a window, driven by ChromeDriver (w3.org/TR/webdriver2).

use super::http;
use crate::cluster::PATIENCE;
use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub struct Browser {
    driver: Child,
    port: u16,
    session: String,
}

/// Without a window, and with no requests of its own.
const QUIET: [&str; 9] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--window-size=1300,1000",
];

impl Browser {
    /// `profile`: a folder for what it writes. `port`: of the driver.
    pub fn start(profile: &Path, port: u16) -> anyhow::Result<Self> {
        let driver = Command::new("chromedriver")
            .arg(format!("--port={port}"))
            // Chromium does not remove all of its temporary files, so they go where the cluster's do.
            .env("TMPDIR", profile.with_file_name(""))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .context("chromedriver")?;
        // From here on dropping it ends the driver.
        let mut browser = Self { driver, port, session: String::new() };
        let begin = Instant::now();
        while http::get(port, "/status").is_err() {
            ensure!(begin.elapsed() < PATIENCE, "chromedriver does not answer");
            std::thread::sleep(Duration::from_millis(50));
        }
        let mut args: Vec<String> = QUIET.iter().map(|arg| (*arg).to_owned()).collect();
        args.push(format!("--user-data-dir={}", profile.display()));
        // Chromium does not start as root with its sandbox.
        let id = Command::new("id").arg("-u").output()?;
        if id.stdout.trim_ascii() == b"0" {
            args.push("--no-sandbox".into());
        }
        let options = json!({"goog:chromeOptions": {"args": args}});
        let answer =
            browser.call("POST", "", &json!({"capabilities": {"alwaysMatch": options}}))?;
        browser.session = answer["sessionId"].as_str().context("no session")?.to_owned();
        Ok(browser)
    }

    fn call(&self, method: &str, path: &str, body: &Value) -> anyhow::Result<Value> {
        let slash = if self.session.is_empty() { "" } else { "/" };
        let path = format!("/session{slash}{}{path}", self.session);
        let (status, text) = http::request(self.port, method, &path, &body.to_string())?;
        let mut answer: Value = serde_json::from_str(&text).with_context(|| text.clone())?;
        ensure!(status == 200, "{method} {path}: {text}");
        Ok(answer["value"].take())
    }

    pub fn open(&self, url: &str) -> anyhow::Result<()> {
        self.call("POST", "/url", &json!({"url": url})).map(drop)
    }

    /// The value of a JavaScript expression.
    pub fn value(&self, expression: &str) -> anyhow::Result<Value> {
        let script = format!("return {expression}");
        self.call("POST", "/execute/sync", &json!({"script": script, "args": []}))
    }

    /// Waits until the page's text has `wanted`.
    pub fn wait_for(&self, wanted: &str, patience: Duration) -> anyhow::Result<Duration> {
        let begin = Instant::now();
        loop {
            let text = self.value("document.body.innerText")?;
            // Large numbers have narrow spaces.
            let text = text.as_str().unwrap_or_default().replace('\u{202f}', "");
            if text.contains(wanted) {
                return Ok(begin.elapsed());
            }
            if begin.elapsed() > patience {
                bail!("the page should say {wanted:?} within {patience:?}, it says:\n{text}");
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Ends Chromium too.
        if !self.session.is_empty() {
            let _ = self.call("DELETE", "", &json!({}));
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
