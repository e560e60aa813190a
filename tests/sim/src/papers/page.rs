//! Writes a figure into a Markdown page, as a chart and as the table that follows the chart's link.

use chart::{Chart, Line};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub struct Row {
    name: &'static str,
    decimals: usize,
    values: BTreeMap<u32, f64>,
}

impl Row {
    pub fn of<T>(
        name: &'static str,
        decimals: usize,
        results: &[(u32, T)],
        value: impl Fn(u32, &T) -> f64,
    ) -> Self {
        let values = results.iter().map(|(x, result)| (*x, value(*x, result))).collect();
        Self { name, decimals, values }
    }
}

pub struct Figure {
    /// The chart of the page `PAGE.md` is `PAGE/NAME.svg`.
    pub name: &'static str,
    pub title: String,
    /// The titles of the horizontal and the vertical axis.
    pub axes: [&'static str; 2],
    pub drawn: Vec<Row>,
    /// Rows that only the table has.
    pub listed: Vec<Row>,
}

impl Figure {
    pub fn table(&self) -> String {
        let rows = || self.drawn.iter().chain(&self.listed);
        let columns: BTreeSet<u32> = rows().flat_map(|row| row.values.keys().copied()).collect();
        let line = |head: &str, cell: &dyn Fn(&u32) -> String| {
            let cells: String = columns.iter().map(|x| format!(" {} |", cell(x))).collect();
            format!("| {head} |{cells}")
        };
        let mut lines = vec![line(self.axes[0], &u32::to_string), line("---", &|_| "---:".into())];
        for Row { name, decimals, values } in rows() {
            let cell = |x: &u32| values.get(x).map(|y| format!("{y:.decimals$}"));
            lines.push(line(name, &|x| cell(x).unwrap_or_default()));
        }
        lines.join("\n")
    }

    pub fn write(&self, page: &Path) -> Result<(), Box<dyn std::error::Error>> {
        let text = self.put_into(&std::fs::read_to_string(page)?);
        let text = text.ok_or_else(|| format!("no table follows {}.svg", self.name))?;
        let line = |row: &Row| Line {
            name: row.name.into(),
            points: row.values.iter().map(|(x, y)| (f64::from(*x), *y)).collect(),
        };
        let chart = Chart {
            x_title: self.axes[0].into(),
            x_label: chart::number,
            y_title: self.axes[1].into(),
            is_logarithmic: false,
            lines: self.drawn.iter().map(line).collect(),
        };
        let directory = page.with_extension("");
        std::fs::create_dir_all(&directory)?;
        let image = chart::draw(&self.title, &[chart])?;
        std::fs::write(directory.join(self.name).with_extension("svg"), image)?;
        Ok(std::fs::write(page, text)?)
    }

    /// Returns the page with this figure's table in place of the old one.
    fn put_into(&self, page: &str) -> Option<String> {
        let link = format!("/{}.svg)\n\n", self.name);
        let (before, rest) = page.split_once(&link).filter(|(_, rest)| rest.starts_with('|'))?;
        let after = rest.find("\n\n").map_or("\n", |end| &rest[end..]);
        Some(format!("{before}{link}{}{after}", self.table()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_table_after_the_chart_is_replaced() {
        let figure = Figure {
            name: "b",
            title: String::new(),
            axes: ["x", "y"],
            drawn: vec![Row::of("half", 1, &[(1, ()), (3, ())], |x, ()| f64::from(x) / 2.0)],
            listed: vec![Row::of("one", 0, &[(3, ())], |_, ()| 1.0)],
        };
        let page =
            |table: &str| format!("![](p/a.svg)\n\n| a |\n\n![](p/b.svg)\n\n{table}\n\nEnd.\n");
        let table = "| x | 1 | 3 |\n| --- | ---: | ---: |\n| half | 0.5 | 1.5 |\n| one |  | 1 |";
        assert_eq!(figure.put_into(&page("| old |\n| rows |")), Some(page(table)));
        assert_eq!(figure.put_into(&page("Prose is never replaced.")), None);
    }
}
