//! A sweep runs a benchmark once for each combination of values of some of its options.

use anyhow::ensure;
use clap::ValueEnum;
use cli::connect::{human_bytes, parse_bytes};
use std::fmt;
use std::str::FromStr;

/// An option that can be swept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Parameter {
    Bs,
    Cores,
    Jobs,
    Depth,
}

/// One `--sweep` argument.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Axis {
    parameter: Parameter,
    values: Vec<u64>,
}

impl FromStr for Axis {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, list) = text.split_once('=').map_or((text, None), |(a, b)| (a, Some(b)));
        let parameter = Parameter::from_str(name, false)
            .map_err(|_| format!("{name} cannot be swept; use depth, jobs, bs or cores"))?;
        let list = list.unwrap_or(match parameter {
            Parameter::Bs => "4k,16k,64k,256k,1M,4M",
            Parameter::Cores | Parameter::Jobs => "1,2,4,8",
            Parameter::Depth => "1,2,4,8,16,32,64,128",
        });
        let value = |text: &str| match parameter {
            Parameter::Bs => parse_bytes(text),
            _ => text.parse::<u16>().map(u64::from).map_err(|e| format!("{name}={text}: {e}")),
        };
        Ok(Self { parameter, values: list.split(',').map(value).collect::<Result<_, _>>()? })
    }
}

/// The values of the swept options in one run. The last one varies fastest, along a curve of the chart.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Point(pub Vec<(Parameter, u64)>);

impl Point {
    /// Returns what the points of this point's curve have in common.
    pub fn curve(&self) -> Self {
        Self(self.0[..self.0.len().saturating_sub(1)].to_vec())
    }
}

impl fmt::Display for Parameter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |(parameter, value): &(Parameter, u64)| match parameter {
            Parameter::Bs => format!("bs {}", human_bytes(*value).replace(".0", "")),
            _ => format!("{parameter} {value}"),
        };
        f.pad(&self.0.iter().map(part).collect::<Vec<_>>().join(", "))
    }
}

/// Returns all combinations. Without an axis, that is one point with no values.
pub fn points(axes: &[Axis]) -> anyhow::Result<Vec<Point>> {
    let mut axes: Vec<&Axis> = axes.iter().collect();
    axes.sort_by_key(|axis| axis.parameter);
    for pair in axes.windows(2) {
        ensure!(
            pair[0].parameter != pair[1].parameter,
            "--sweep {} is given twice",
            pair[0].parameter
        );
    }
    let mut points = vec![Point::default()];
    for axis in axes {
        let extend = |point: Point| {
            let with =
                move |value: &u64| Point([&point.0[..], &[(axis.parameter, *value)]].concat());
            axis.values.iter().map(with)
        };
        points = points.into_iter().flat_map(extend).collect();
    }
    Ok(points)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn depth_varies_along_a_curve() {
        let axes = ["depth=1,32", "bs=4k,1M"].map(|text| text.parse::<Axis>().unwrap());
        let all = points(&axes).unwrap();
        let names: Vec<String> = all.iter().map(Point::to_string).collect();
        assert_eq!(names[1..3], ["bs 4 KiB, depth 32", "bs 1 MiB, depth 1"]);
        assert_eq!((all.len(), all[0].curve()), (4, all[1].curve()));
        assert!(points(&[axes[0].clone(), axes[0].clone()]).is_err());
        for wrong in ["size=1", "depth=", "jobs=x", "cores=70000"] {
            assert!(wrong.parse::<Axis>().is_err(), "{wrong}");
        }
    }
}
