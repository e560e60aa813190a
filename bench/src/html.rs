//! The results as one HTML file that needs nothing else: charts, a table of all runs, and the machines.

use crate::machine::Machine;
use crate::report::Report;
use crate::sweep::Point;
use chart::{Chart, Line};

pub const STYLE: &str = "\
body { font: 15px/1.5 system-ui, sans-serif; max-width: 900px; margin: 2em auto; padding: 0 1em; color: #222 }
svg { max-width: 100%; height: auto }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums }
th, td { padding: 3px 8px; text-align: right; border-bottom: 1px solid #ddd }
th:first-child, td:first-child { text-align: left }";

/// Returns the page for the runs of a sweep, or for a single run.
pub fn page(runs: &[(Point, Report<'_>)], machines: &[Machine]) -> anyhow::Result<String> {
    let (_, first) = &runs[0];
    let (image, load) = match runs {
        [_] => (first.image().draw()?, escape(&first.headline)),
        _ => (sweep_image(runs)?, format!("The first run: {}", escape(&first.headline))),
    };
    let row = |tag: &str, cells: &mut dyn Iterator<Item = String>| {
        let cells: String = cells.map(|cell| format!("<{tag}>{}</{tag}>", escape(&cell))).collect();
        format!("<tr>{cells}</tr>\n")
    };
    let headings = first.summary().into_iter().map(|(heading, _)| heading);
    let mut table = row("th", &mut [String::new()].into_iter().chain(headings));
    for (point, report) in runs {
        let values = report.summary().into_iter().map(|(_, value)| value);
        table += &row("td", &mut [point.to_string()].into_iter().chain(values));
    }
    let item = |m: &Machine| format!("<li>{}</li>\n", escape(&format!("{}: {m}", m.host)));
    let machines: String = machines.iter().map(item).collect();
    let (bench, version) = (first.bench, env!("CARGO_PKG_VERSION"));
    let (seconds, ramp) = (first.load.seconds, first.load.warm_up);
    let date = humantime::format_rfc3339_seconds(std::time::SystemTime::now());
    Ok(format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>kermes bench {bench}</title>\n<style>\n{STYLE}\n</style>\n\
         <h1>kermes bench {bench}</h1>\n\
         <p>{load}.<br>Each run lasts {seconds} s after a ramp time of {ramp} s. Kermes {version}, {date}.</p>\n\
         {image}\n<h2>Figures</h2>\n<p>CPU time is per operation.</p>\n<table>\n{table}</table>\n\
         <h2>Client machines</h2>\n<ul>\n{machines}</ul>\n</html>\n"
    ))
}

/// Draws latency against throughput, with a curve for each combination of the options that vary more slowly.
fn sweep_image(runs: &[(Point, Report<'_>)]) -> anyhow::Result<String> {
    let (point, first) = &runs[0];
    let chart = |y_title: &str, latency_us: fn(&Report<'_>) -> Option<f64>| {
        let line = |curve: &[(Point, Report<'_>)]| Line {
            name: curve[0].0.curve().to_string(),
            points: curve
                .iter()
                .filter_map(|(_, run)| Some((run.rate(), latency_us(run)?)))
                .collect(),
        };
        Chart {
            x_title: first.unit.rate_name().to_owned(),
            x_label: chart::number,
            y_title: y_title.to_owned(),
            is_logarithmic: true,
            lines: runs.chunk_by(|(a, _), (b, _)| a.curve() == b.curve()).map(line).collect(),
        }
    };
    let charts = [
        chart("mean latency, us", |run| run.mean_us()),
        chart("p99 latency, us", |run| run.us(0.99)),
    ];
    let varied = point.0.last().map(|(parameter, _)| parameter.to_string()).unwrap_or_default();
    chart::draw(&format!("Latency against {}, as {varied} varies", first.unit.rate_name()), &charts)
}

pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
