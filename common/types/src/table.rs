//! The tables that commands print, in Ceph's layout. Cells are [escaped](escape).

use crate::text::escape;

/// A longer cell shifts the rest of its own row, so that one cell cannot multiply the output.
const WIDTH_MAX: usize = 512;

/// The side of its column on which a cell lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Align {
    Left,
    Right,
}

/// Columns two spaces apart, each as wide as its widest cell, the last one padded too.
#[derive(Debug, Default)]
pub struct Table {
    columns: Vec<(String, Align, Align)>,
    widths: Vec<usize>,
    rows: Vec<Vec<String>>,
}

impl Table {
    /// `head` and `cells` say how the heading and the cells are aligned.
    pub fn column(mut self, heading: &str, head: Align, cells: Align) -> Self {
        self.columns.push((heading.to_owned(), head, cells));
        self.widths.push(heading.chars().count());
        self
    }

    /// A table whose headings lie as their cells do.
    pub fn of(columns: &[(&str, Align)]) -> Self {
        let add =
            |table: Self, (heading, align): &(&str, Align)| table.column(heading, *align, *align);
        columns.iter().fold(Self::default(), add)
    }

    /// Cells beyond the number of columns are dropped, missing ones are empty.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cells = cells.into_iter().take(self.columns.len());
        let mut row: Vec<String> = cells.map(|cell| escape(&cell).into_owned()).collect();
        row.resize(self.columns.len(), String::new());
        for (width, cell) in self.widths.iter_mut().zip(&row) {
            *width = cell.chars().take(WIDTH_MAX).count().max(*width);
        }
        self.rows.push(row);
    }

    /// All lines, each ended by a newline.
    pub fn render(&self) -> String {
        [self.heading()].into_iter().chain(self.rows.iter().map(|row| self.body(row))).collect()
    }

    /// The same without blanks at the ends of lines.
    pub fn render_trimmed(self) -> String {
        self.into_lines().map(|line| format!("{}\n", line.trim_end())).collect()
    }

    /// As [`Table::render`], a line at a time.
    pub fn into_lines(mut self) -> impl Iterator<Item = String> {
        let rows = std::mem::take(&mut self.rows);
        [self.heading()].into_iter().chain(rows.into_iter().map(move |row| self.body(&row)))
    }

    fn heading(&self) -> String {
        self.line(self.columns.iter().map(|(heading, align, _)| (heading, *align)))
    }

    fn body(&self, row: &[String]) -> String {
        self.line(row.iter().zip(self.columns.iter().map(|(.., align)| *align)))
    }

    fn line<'a>(&self, cells: impl Iterator<Item = (&'a String, Align)>) -> String {
        let padded = cells.zip(&self.widths).map(|((text, align), &width)| match align {
            Align::Left => format!("{text:<width$}"),
            Align::Right => format!("{text:>width$}"),
        });
        padded.collect::<Vec<_>>().join("  ") + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let mut table = Table::default().column("ID", Align::Left, Align::Right).column(
            "N",
            Align::Left,
            Align::Left,
        );
        table.row(["10".into(), "abc".into()]);
        table.row(["7".into()]);
        assert_eq!(table.render(), "ID  N  \n10  abc\n 7     \n");
    }

    #[test]
    fn a_cell_neither_widens_all_rows_nor_adds_lines() {
        let mut table = Table::of(&[("A", Align::Left), ("B", Align::Left)]);
        table.row(["x".repeat(70_000), "a\nb".into()]);
        table.row(["y".into(), "c".into()]);
        let lengths = Vec::from_iter(table.render_trimmed().lines().map(str::len));
        assert_eq!(lengths, [WIDTH_MAX + 3, 70_006, WIDTH_MAX + 3]);
    }
}
