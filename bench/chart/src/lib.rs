//! Line charts, one above the other in an SVG image.

use plotters::coord::Shift;
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::prelude::*;

const WIDTH: u32 = 860;
const CHART_HEIGHT: u32 = 330;
const TITLE_HEIGHT: u32 = 36;
const COLOURS: [RGBColor; 8] = [
    RGBColor(34, 119, 204),
    RGBColor(214, 120, 30),
    RGBColor(40, 160, 110),
    RGBColor(200, 50, 50),
    RGBColor(130, 80, 180),
    RGBColor(110, 110, 110),
    RGBColor(20, 170, 190),
    RGBColor(200, 90, 160),
];
/// A line with at most this many points has a dot on each.
const DOTS_MAX: usize = 32;

pub struct Line {
    /// The name in the legend; a line without a name is not listed there.
    pub name: String,
    pub points: Vec<(f64, f64)>,
}

pub struct Chart {
    pub x_title: String,
    /// Formats a value of the horizontal axis, which begins at zero.
    pub x_label: fn(&f64) -> String,
    pub y_title: String,
    pub is_logarithmic: bool,
    pub lines: Vec<Line>,
}

/// Returns the image.
pub fn draw(title: &str, charts: &[Chart]) -> anyhow::Result<String> {
    let mut image = String::new();
    let size = (WIDTH, TITLE_HEIGHT + CHART_HEIGHT * charts.len() as u32);
    {
        let root = SVGBackend::with_string(&mut image, size).into_drawing_area();
        root.fill(&WHITE)?;
        let (head, body) = root.split_vertically(TITLE_HEIGHT);
        head.draw_text(title, &("sans-serif", 18).into_text_style(&head), (12, 12))?;
        for (chart, area) in charts.iter().zip(body.split_evenly((charts.len().max(1), 1))) {
            let values = || chart.points().map(|(_, y)| y);
            let most = values().fold(1e-3, f64::max);
            let least = values().fold(most, f64::min);
            // A logarithmic scale of about one decade would have almost no labels.
            if chart.is_logarithmic && most > 30.0 * least {
                chart.draw(&area, (least / 1.5..most * 1.5).log_scale())?;
            } else {
                chart.draw(&area, 0.0..most * 1.1)?;
            }
        }
        root.present()?;
    }
    Ok(image)
}

impl Chart {
    fn points(&self) -> impl Iterator<Item = (f64, f64)> {
        self.lines.iter().flat_map(|line| self.points_of(line))
    }

    /// Returns the points of a line that this chart's scale can show.
    fn points_of(&self, line: &Line) -> impl Iterator<Item = (f64, f64)> {
        line.points.iter().copied().filter(|(_, y)| *y > 0.0 || !self.is_logarithmic)
    }

    fn draw<Y>(&self, area: &DrawingArea<SVGBackend<'_>, Shift>, y_range: Y) -> anyhow::Result<()>
    where
        Y: AsRangedCoord<Value = f64>,
        Y::CoordDescType: ValueFormatter<f64>,
    {
        let x_max = self.points().map(|(x, _)| x).fold(1e-3, f64::max);
        let mut chart = ChartBuilder::on(area)
            .margin(14)
            .x_label_area_size(42)
            .y_label_area_size(72)
            .build_cartesian_2d(0.0..x_max * 1.03, y_range)?;
        chart
            .configure_mesh()
            .x_labels(8)
            .x_label_formatter(&self.x_label)
            .y_label_formatter(&number)
            .x_desc(&self.x_title)
            .y_desc(&self.y_title)
            .label_style(("sans-serif", 15))
            .light_line_style(RGBColor(244, 244, 244))
            .bold_line_style(RGBColor(220, 220, 220))
            .draw()?;
        for (line, colour) in self.lines.iter().zip(COLOURS.into_iter().cycle()) {
            let style = colour.stroke_width(2);
            let drawn = chart.draw_series(LineSeries::new(self.points_of(line), style))?;
            if !line.name.is_empty() {
                let sample = move |(x, y)| PathElement::new([(x, y), (x + 18, y)], style);
                drawn.label(&line.name).legend(sample);
            }
            if line.points.len() <= DOTS_MAX {
                chart.draw_series(
                    self.points_of(line).map(|at| Circle::new(at, 3, colour.filled())),
                )?;
            }
        }
        if self.lines.iter().any(|line| !line.name.is_empty()) {
            chart
                .configure_series_labels()
                .position(SeriesLabelPosition::UpperLeft)
                .label_font(("sans-serif", 15))
                .background_style(WHITE.mix(0.85))
                .draw()?;
        }
        Ok(())
    }
}

/// Formats a value of an axis, with no more digits than it needs.
pub fn number(value: &f64) -> String {
    format!("{value:.3}").trim_end_matches('0').trim_end_matches('.').to_owned()
}
