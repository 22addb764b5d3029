//! The figures of all runs, as medians with their spreads and ratios.

use super::side::Side;
use crate::report::median_and_spread;
use crate::report::{Cell, Rows};

const COLUMNS: &[&str] = &["CASE", "UNIT", "MEDIAN", "SPREAD %", "AGAINST", "AGAINST SPREAD %", "RATIO"];
const COLUMNS_OF_ONE_SIDE: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    PerSecond,
    Ms,
    P50Ms,
    P99Ms,
    Mib,
}

#[derive(Debug)]
pub(super) struct Results {
    sides: usize,
    figures: Vec<Figure>,
}

#[derive(Debug)]
struct Figure {
    case: String,
    unit: Unit,
    /// The values of each side's runs.
    runs: Vec<Vec<f64>>,
}

impl Unit {
    const fn name_and_decimals(self) -> (&'static str, usize) {
        match self {
            Self::PerSecond => ("1/s", 1),
            Self::Ms => ("ms", 1),
            Self::P50Ms => ("p50 ms", 2),
            Self::P99Ms => ("p99 ms", 2),
            Self::Mib => ("MiB", 1),
        }
    }

    /// How many times better the first value is.
    fn ratio(self, first: f64, against: f64) -> f64 {
        if self == Self::PerSecond { first / against } else { against / first }
    }
}

impl Results {
    pub(super) const fn new(sides: usize) -> Self {
        Self { sides, figures: Vec::new() }
    }

    pub(super) fn add(&mut self, case: &str, unit: Unit, side: usize, value: f64) {
        let known = self.figures.iter().position(|figure| figure.case == case && figure.unit == unit);
        let index = known.unwrap_or_else(|| {
            self.figures.push(Figure { case: case.to_owned(), unit, runs: vec![Vec::new(); self.sides] });
            self.figures.len() - 1
        });
        self.figures[index].runs[side].push(value);
    }

    pub(super) fn rows(self) -> Rows {
        let mut rows = Rows::new("kubernetes", if self.sides == 1 { &COLUMNS[..COLUMNS_OF_ONE_SIDE] } else { COLUMNS });
        for Figure { case, unit, runs } in self.figures {
            let (name, decimals) = unit.name_and_decimals();
            let summaries: Vec<_> = runs.into_iter().map(median_and_spread).collect();
            let mut cells = vec![Cell::word(case), Cell::word(name)];
            for &(median, spread) in &summaries {
                cells.extend([Cell::Number(median, decimals), Cell::Number(spread, 0)]);
            }
            if let [(first, _), (against, _)] = summaries[..] {
                cells.push(Cell::Number(unit.ratio(first, against), 2));
            }
            rows.push(cells);
        }
        rows
    }
}

/// The measured clusters, in the order of the columns.
pub(super) fn clusters(sides: &[Side]) -> Rows {
    let mut rows = Rows::new("clusters", &["SERVER", "VERSION", "RETRIES AFTER 429"]);
    for Side { endpoint, version, .. } in sides {
        rows.push(vec![Cell::word(&endpoint.url), Cell::word(version), Cell::count(endpoint.throttled())]);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spread_is_relative_to_the_median() {
        assert_eq!(median_and_spread(vec![7.0]), (7.0, 0.0));
        assert_eq!(median_and_spread(vec![30.0, 10.0]), (20.0, 100.0));
        assert_eq!(median_and_spread(vec![14.0, 9.0, 10.0]), (10.0, 50.0));
    }

    #[test]
    fn a_ratio_above_one_means_that_the_first_side_is_better() {
        assert_eq!(Unit::PerSecond.ratio(300.0, 100.0), 3.0);
        assert_eq!(Unit::Ms.ratio(100.0, 300.0), 3.0);
    }
}
