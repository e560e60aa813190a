//! The results of all systems: a JSON file to which each run adds, a table, and the chart.

use crate::svg::COLOURS;
use crate::{Range, short};
use anyhow::{Context, ensure};
use plotters::coord::Shift;
use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::prelude::*;
use serde::{Deserialize, Serialize};
use std::path::Path;

const COLUMN_WIDTH: u32 = 170;
const ROW_HEIGHT: u32 = 230;
const LEGEND_HEIGHT: u32 = 60;
/// The width of the vertical axis, which only the first column has.
const AXIS_WIDTH: u32 = 70;

#[derive(Debug, Serialize, Deserialize)]
pub struct Second {
    /// Seconds since the fault began.
    pub at: i64,
    pub iops: usize,
    pub p99_ms: f64,
    pub max_ms: f64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Fault {
    pub name: String,
    /// A request had waited for a second when the fault was ended, so its latency is only a lower bound.
    pub is_unfinished: bool,
    pub seconds: Vec<Second>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Measured {
    system: String,
    faults: Vec<Fault>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Results(Vec<Measured>);

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

impl Results {
    /// Reads what earlier runs have written to `out`, if there were any.
    pub fn load(out: &Path) -> anyhow::Result<Self> {
        let file = out.with_extension("json");
        let read = || anyhow::Ok(serde_json::from_slice(&std::fs::read(&file)?)?);
        if file.exists() {
            read().with_context(|| file.display().to_string())
        } else {
            Ok(Self::default())
        }
    }

    /// Adds a system, or replaces its earlier results.
    pub fn add(&mut self, system: &str, faults: Vec<Fault>) {
        match self.0.iter_mut().find(|known| known.system == system) {
            Some(known) => known.faults = faults,
            None => self.0.push(Measured { system: system.to_owned(), faults }),
        }
    }

    pub fn write(&self, out: &Path) -> anyhow::Result<()> {
        ensure!(!self.0.is_empty(), "there is no system to measure: name a file, or use --start");
        std::fs::create_dir_all(std::path::absolute(out)?.parent().unwrap_or(out))?;
        let write = |extension, text: String| {
            let file = out.with_extension(extension);
            std::fs::write(&file, text).with_context(|| file.display().to_string())
        };
        write("json", serde_json::to_string(self)?)?;
        write("md", self.markdown())?;
        write("svg", self.chart()?)
    }

    fn fault_names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().take(1).flat_map(|first| &first.faults).map(|fault| fault.name.as_str())
    }

    /// Each system that has met a fault, with its index.
    fn under<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (usize, &'a Fault)> {
        let of =
            move |measured: &'a Measured| measured.faults.iter().find(|fault| fault.name == name);
        self.0.iter().enumerate().filter_map(move |(index, measured)| Some((index, of(measured)?)))
    }

    pub fn markdown(&self) -> String {
        let mut text = format!(
            "| fault | system | seconds | longest wait, ms | p99 before, ms | p99 during, ms | IOPS before | IOPS during |\n|{}\n",
            " --- |".repeat(8)
        );
        for (index, fault) in self.fault_names().flat_map(|name| self.under(name)) {
            let (before, during) =
                fault.seconds.split_at(fault.seconds.partition_point(|second| second.at < 0));
            let median = |seconds: &[Second], of: fn(&Second) -> f64| {
                Range::from_values(seconds.iter().map(of))
                    .map(|range| short(range.median))
                    .unwrap_or_default()
            };
            let p99 =
                [before, during].map(|seconds| median(seconds, |second| second.p99_ms)).join(" | ");
            let iops = [before, during]
                .map(|seconds| median(seconds, |second| second.iops as f64))
                .join(" | ");
            let longest = short(during.iter().map(|second| second.max_ms).fold(0.0, f64::max));
            let bound = if fault.is_unfinished { "≥ " } else { "" };
            let (name, system, seconds) = (&fault.name, &self.0[index].system, during.len());
            text +=
                &format!("| {name} | {system} | {seconds} | {bound}{longest} | {p99} | {iops} |\n");
        }
        text
    }

    /// Draws a column for each fault, with the latency above the IOPS. All columns have the same vertical scales.
    fn chart(&self) -> anyhow::Result<String> {
        let names: Vec<&str> = self.fault_names().collect();
        let all =
            || self.0.iter().flat_map(|measured| &measured.faults).flat_map(|fault| &fault.seconds);
        let latencies = || all().map(|second| second.p99_ms).filter(|ms| *ms > 0.0);
        let ms = latencies().fold(1.0, f64::min) / 1.5..latencies().fold(100.0, f64::max) * 1.5;
        let iops = 0.0..all().map(|second| second.iops as f64).fold(1.0, f64::max) * 1.1;
        let mut image = String::new();
        {
            let size =
                (AXIS_WIDTH + COLUMN_WIDTH * names.len() as u32, LEGEND_HEIGHT + 2 * ROW_HEIGHT);
            let root = SVGBackend::with_string(&mut image, size).into_drawing_area();
            root.fill(&WHITE)?;
            let (legend, body) = root.split_vertically(LEGEND_HEIGHT);
            self.draw_legend(&legend)?;
            let borders: Vec<u32> =
                (1..names.len() as u32).map(|at| AXIS_WIDTH + COLUMN_WIDTH * at).collect();
            let areas = body.split_by_breakpoints(borders, [ROW_HEIGHT]);
            for (column, name) in names.iter().enumerate() {
                let upper = areas[column].titled(name, ("sans-serif", 16, FontStyle::Bold))?;
                let axis = |title| (column == 0).then_some(title);
                self.draw(&upper, name, (axis("p99 latency, ms"), ms.clone().log_scale()), |s| {
                    s.p99_ms
                })?;
                let lower = &areas[names.len() + column];
                self.draw(lower, name, (axis("IOPS"), iops.clone()), |s| s.iops as f64)?;
            }
            root.present()?;
        }
        Ok(image)
    }

    fn draw_legend(&self, area: &Area<'_>) -> anyhow::Result<()> {
        let title = "Clients while one OSD of three fails, by seconds since the fault began";
        area.draw_text(title, &("sans-serif", 20).into_text_style(area), (10, 10))?;
        for (x, (measured, colour)) in
            (10..).step_by(170).zip(self.0.iter().zip(COLOURS.iter().cycle()))
        {
            area.draw(&PathElement::new([(x, 44), (x + 20, 44)], colour.stroke_width(3)))?;
            area.draw_text(
                &measured.system,
                &("sans-serif", 16).into_text_style(area),
                (x + 26, 38),
            )?;
        }
        Ok(())
    }

    fn draw<Y>(
        &self,
        area: &Area<'_>,
        fault: &str,
        (axis, y_range): (Option<&str>, Y),
        value: fn(&Second) -> f64,
    ) -> anyhow::Result<()>
    where
        Y: AsRangedCoord<Value = f64>,
        Y::CoordDescType: ValueFormatter<f64>,
    {
        let times = || {
            self.under(fault).flat_map(|(_, fault)| &fault.seconds).map(|second| second.at as f64)
        };
        let mut chart = ChartBuilder::on(area)
            .margin(6)
            .x_label_area_size(24)
            .y_label_area_size(axis.map_or(0, |_| AXIS_WIDTH))
            .build_cartesian_2d(
                times().fold(0.0, f64::min)..times().fold(1.0, f64::max),
                y_range,
            )?;
        chart
            .configure_mesh()
            .x_labels(4)
            .x_label_formatter(&chart::number)
            .y_labels(6)
            .y_label_formatter(&chart::number)
            .y_desc(axis.unwrap_or_default())
            .label_style(("sans-serif", 14))
            .light_line_style(TRANSPARENT)
            .bold_line_style(RGBColor(225, 225, 225))
            .draw()?;
        for (index, fault) in self.under(fault) {
            let points = fault.seconds.iter().map(|second| (second.at as f64, value(second)));
            chart.draw_series(LineSeries::new(
                points,
                COLOURS[index % COLOURS.len()].stroke_width(2),
            ))?;
        }
        Ok(())
    }
}
