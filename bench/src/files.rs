//! The files that `--hdr`, `--plot` and `--html` name.

use crate::options::OutputArgs;
use crate::plot::Image;
use crate::report::write_distribution;
use anyhow::Context;
use hdrhistogram::Histogram;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

/// The files for results. They are created before the run, so that a mistake in a name does not waste it.
pub struct Files {
    hdr: Option<File>,
    plot: Option<File>,
    html: Option<File>,
}

impl Files {
    pub fn create(args: &OutputArgs) -> anyhow::Result<Self> {
        let create = |path: &Option<PathBuf>| {
            let made = path
                .as_deref()
                .map(|path: &Path| File::create(path).with_context(|| path.display().to_string()));
            made.transpose()
        };
        Ok(Self { hdr: create(&args.hdr)?, plot: create(&args.plot)?, html: create(&args.html)? })
    }

    pub fn write(
        self,
        latency_ns: &Histogram<u64>,
        image: &Image<'_>,
        page: impl FnOnce() -> anyhow::Result<String>,
    ) -> anyhow::Result<()> {
        if let Some(file) = self.hdr {
            let mut out = std::io::BufWriter::new(file);
            write_distribution(&mut out, latency_ns)?;
            out.flush()?;
        }
        if let Some(mut file) = self.plot {
            file.write_all(image.draw()?.as_bytes())?;
        }
        if let Some(mut file) = self.html {
            file.write_all(page()?.as_bytes())?;
        }
        Ok(())
    }
}
