//! The result of one run as an SVG image: latency by percentile, and below it the figures over time.

use crate::tally::{Interval, Unit};
use chart::{Chart, Line};
use hdrhistogram::Histogram;

/// The percentile axis ends at this many nines, 99.999%.
const NINES: u32 = 5;
const POINTS_PER_NINE: u32 = 40;

pub struct Image<'a> {
    pub title: &'a str,
    pub unit: Unit,
    pub latency_ns: Option<&'a Histogram<u64>>,
    pub series: &'a [Interval],
}

impl Image<'_> {
    pub fn draw(&self) -> anyhow::Result<String> {
        chart::draw(self.title, &self.charts())
    }

    fn charts(&self) -> Vec<Chart> {
        // A store ages with how often its data has been overwritten, so that replaces time where it is known.
        let is_aged = self.series.last().is_some_and(|last| last.overwrites > 0.0);
        let line = |name: &str, value: fn(&Interval) -> Option<f64>| {
            let x = |part: &Interval| if is_aged { part.overwrites } else { part.seconds };
            let points = self.series.iter().filter_map(|part| Some((x(part), value(part)?)));
            Line { name: name.to_owned(), points: points.collect() }
        };
        let over_time = |y_title: &str, is_logarithmic, lines| Chart {
            x_title: if is_aged { "full overwrites of the data" } else { "seconds" }.to_owned(),
            x_label: chart::number,
            y_title: y_title.to_owned(),
            is_logarithmic,
            lines,
        };
        let mut charts = Vec::new();
        if let Some(latency_ns) = self.latency_ns {
            let latencies = vec![
                line("p50", |part| Some(part.p50_us / 1e3)),
                line("p99", |part| Some(part.p99_us / 1e3)),
                line("longest time without progress", |part| Some(part.stall_us / 1e3)),
            ];
            charts.extend([by_percentile(latency_ns), over_time("milliseconds", true, latencies)]);
        }
        let rate = format!("{} per second", self.unit.name());
        charts.push(over_time(&rate, false, vec![line("", |part| Some(part.iops))]));
        let amplification = line("", |part| part.write_amplification);
        if !amplification.points.is_empty() {
            charts.push(over_time("write amplification", false, vec![amplification]));
        }
        charts
    }
}

/// Returns the latency distribution. Each step to the right adds one nine to the percentile.
fn by_percentile(latency_ns: &Histogram<u64>) -> Chart {
    let point = |step: u32| {
        let nines = f64::from(step) / f64::from(POINTS_PER_NINE);
        (nines, latency_ns.value_at_quantile(1.0 - 10f64.powf(-nines)) as f64 / 1e3)
    };
    let points = (0..=NINES * POINTS_PER_NINE).map(point).collect();
    Chart {
        x_title: "percentile".to_owned(),
        x_label: |nines| format!("{}%", chart::number(&(100.0 - 10f64.powf(2.0 - nines)))),
        y_title: "microseconds".to_owned(),
        is_logarithmic: true,
        lines: vec![Line { name: String::new(), points }],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tally::histogram;

    #[test]
    fn each_figure_is_a_line_with_a_point_per_interval() {
        let part = |n: f64| Interval {
            seconds: n,
            overwrites: n / 2.0,
            iops: 1000.0 * n,
            write_amplification: Some(n),
            ..Interval::default()
        };
        let mut latency_ns = histogram();
        (1..=10_000u64).for_each(|us| latency_ns.record(us * 1000).unwrap());
        let (series, latency_ns) = ([part(1.0), part(4.0)], Some(&latency_ns));
        let mut image =
            Image { title: "a < b", unit: Unit::Operations, latency_ns, series: &series };
        let charts = image.charts();
        let (nines, p90_us) = charts[0].lines[0].points[POINTS_PER_NINE as usize];
        assert_eq!(((charts[0].x_label)(&nines), (p90_us / 100.0).round()), ("90%".into(), 90.0));
        assert_eq!(charts[2].lines[0].points, [(0.5, 1000.0), (2.0, 4000.0)]);
        assert_eq!(charts[3].y_title, "write amplification");
        assert!(image.draw().unwrap().contains("a &lt; b"));
        let empty = histogram();
        (image.series, image.latency_ns) = (&[], Some(&empty));
        assert!(!image.draw().unwrap().contains("NaN"));
    }
}
