//! Bar charts of a comparison as one SVG image: a panel for each figure, a bar for each system.

use super::{Range, short};
use plotters::coord::Shift;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

const COLUMNS: usize = 2;
const PANEL_WIDTH: u32 = 440;
const BAR_HEIGHT: u32 = 22;
/// The height of the image's title, and of a panel's title with its margins.
const TITLE_HEIGHT: u32 = 44;
const NAME_WIDTH: u32 = 130;
pub const COLOURS: [RGBColor; 4] = [
    RGBColor(34, 119, 204),
    RGBColor(150, 150, 150),
    RGBColor(214, 140, 60),
    RGBColor(70, 165, 125),
];

/// One figure, with a bar for each system that was measured.
pub struct Panel {
    pub title: String,
    pub bars: Vec<Option<Range>>,
}

/// Returns the image. Each panel has its own linear scale from zero. A bar ends at the median, and a line
/// spans the range.
pub fn draw(title: &str, systems: &[String], panels: &[Panel]) -> anyhow::Result<String> {
    let rows = panels.len().div_ceil(COLUMNS).max(1);
    let panel_height = TITLE_HEIGHT + BAR_HEIGHT * systems.len() as u32;
    let size = (PANEL_WIDTH * COLUMNS as u32, TITLE_HEIGHT + panel_height * rows as u32);
    let mut image = String::new();
    {
        let root = SVGBackend::with_string(&mut image, size).into_drawing_area();
        root.fill(&WHITE)?;
        let (head, body) = root.split_vertically(TITLE_HEIGHT);
        head.draw_text(title, &("sans-serif", 20).into_text_style(&head), (10, 14))?;
        for (panel, area) in panels.iter().zip(body.split_evenly((rows, COLUMNS))) {
            draw_panel(&area, systems, panel)?;
        }
        root.present()?;
    }
    Ok(image)
}

fn draw_panel(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    systems: &[String],
    panel: &Panel,
) -> anyhow::Result<()> {
    let heading = ("sans-serif", 16, FontStyle::Bold).into_text_style(area);
    area.draw_text(&panel.title, &heading, (10, 10))?;
    let most = panel.bars.iter().flatten().map(|range| range.most).fold(1e-9, f64::max);
    // The last quarter of the scale holds the label of the longest bar.
    let mut chart = ChartBuilder::on(area)
        .margin_top(TITLE_HEIGHT - 14)
        .margin_bottom(14)
        .margin_left(NAME_WIDTH)
        .build_cartesian_2d(0.0..most * 1.3, systems.len() as f64..0.0)?;
    let label = |side| ("sans-serif", 15).into_text_style(area).pos(Pos::new(side, VPos::Center));
    for (index, (name, range)) in systems.iter().zip(&panel.bars).enumerate() {
        let Some(range) = range else { continue };
        let (y, colour) = (index as f64 + 0.5, COLOURS[index % COLOURS.len()]);
        let bar = Rectangle::new([(0.0, y - 0.4), (range.median, y + 0.4)], colour.filled());
        chart.draw_series([bar])?;
        chart.draw_series([PathElement::new([(range.least, y), (range.most, y)], BLACK)])?;
        for (x, offset, text, side) in
            [(0.0, -6, name.clone(), HPos::Right), (range.most, 6, short(range.median), HPos::Left)]
        {
            let text = EmptyElement::at((x, y)) + Text::new(text, (offset, 0), label(side));
            chart.draw_series([text])?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_of_a_bar_is_proportional_to_its_median() {
        let range = |median: f64| Some(Range { median, least: median, most: median });
        let panel = Panel { title: "a < b".into(), bars: vec![range(100.0), None, range(400.0)] };
        let names = ["first", "absent", "third"].map(String::from);
        let image = draw("title", &names, &[panel]).unwrap();
        let widths: Vec<f64> = image
            .lines()
            .filter(|line| line.starts_with("<rect") && !line.contains("#FFFFFF"))
            .filter_map(|line| line.split("width=\"").nth(1)?.split('"').next()?.parse().ok())
            .collect();
        assert_eq!(widths.len(), 2, "{image}");
        assert!((widths[1] / widths[0] - 4.0).abs() < 0.1, "{widths:?}");
        assert!(image.contains("a &lt; b") && !image.contains("absent"), "{image}");
    }
}
