//! Sweeps: lists of values for the parameters of a scenario, and their combinations.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use timeline::source::Source;

use crate::yaml::Yaml;
use crate::{At as _, Error, Scenario};

/// A sweep with more combinations is rejected.
const COMBINATIONS_MAX: usize = 10_000;
const EXPECTED: &str = "expected lists of values, as in `sweep: {cut: [5s, 20s]}`, or a list of such maps";

/// A parameter with its values.
pub type Axis = (String, Vec<String>);
/// Axes whose values are combined in every way.
pub(crate) type Grid = Vec<Axis>;

#[derive(Clone, Debug, Default, Args)]
pub struct SweepFlags {
    /// Run the scenario with each of these values of a parameter, and tabulate the results; can be repeated.
    #[arg(long = "sweep", value_name = "NAME=VALUE,…", value_parser = parse_axis)]
    pub axes: Vec<Axis>,
}

fn parse_axis(text: &str) -> Result<Axis, &'static str> {
    let (name, values) = text.split_once('=').ok_or("expected NAME=VALUE,VALUE,…")?;
    Ok((name.to_owned(), values.split(',').map(|value| value.trim().to_owned()).collect()))
}

/// Reads the field `sweep` of a file.
pub(crate) fn read_grids(field: &Yaml) -> Result<Vec<Grid>, Error> {
    let axis = |(name, values): (&String, &Yaml)| {
        let values = one_or_many(values).iter().map(|value| value.as_str().map(str::to_owned));
        Some((name.clone(), values.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())?))
    };
    let grid = |item: &Yaml| match item {
        Yaml::Map(fields) if !fields.is_empty() => fields.iter().map(axis).collect(),
        _ => None,
    };
    Ok(one_or_many(field).iter().map(grid).collect::<Option<_>>().ok_or(EXPECTED)?)
}

fn one_or_many(value: &Yaml) -> &[Yaml] {
    if let Yaml::List(items) = value { items } else { std::slice::from_ref(value) }
}

#[derive(Debug)]
pub struct Sweep {
    /// The parameters that vary.
    pub names: Vec<String>,
    /// The scenario for each combination. Its `with` has a value for each of `names`.
    pub combinations: Vec<Source>,
}

impl Sweep {
    /// Combines the file's sweep with the flags. Returns `None` if there is nothing to sweep.
    ///
    /// The file's sweep is dropped if `--with` or `--sweep` names one of its parameters. So each combination is a single run.
    pub fn new(source: &Source, scenario: &Scenario, flags: &SweepFlags) -> Result<Option<Self>, Error> {
        let mut given: BTreeSet<&String> = source.with.keys().collect();
        if let Some((name, _)) = flags.axes.iter().find(|(name, _)| !given.insert(name)) {
            return Err(format!("--sweep {name}: another --sweep or --with sets this parameter, too").into());
        }
        let is_overridden = scenario.sweep.iter().flatten().any(|(name, _)| given.contains(name));
        let own: &[Grid] = if is_overridden || scenario.sweep.is_empty() { &[Vec::new()] } else { &scenario.sweep };
        let grids: Vec<Grid> = own.iter().map(|grid| [grid.as_slice(), &flags.axes].concat()).collect();
        let size = |grid: &Grid| grid.iter().map(|(_, values)| values.len()).fold(1, usize::saturating_mul);
        if grids.iter().map(size).fold(0, usize::saturating_add) > COMBINATIONS_MAX {
            return Err(format!("a sweep has at most {COMBINATIONS_MAX} combinations").into());
        }
        let mut defaults = source.with.clone();
        let mut names = Vec::new();
        for (name, _) in grids.iter().flatten() {
            if defaults.insert(name.clone(), scenario.parameters.get(name).at("sweep")?.to_owned()).is_none() {
                names.push(name.clone());
            }
        }
        let combinations = grids.iter().flat_map(|grid| combine(&defaults, grid));
        let combinations = combinations.map(|with| Source { with, ..source.clone() }).collect();
        Ok((!names.is_empty()).then_some(Self { names, combinations }))
    }
}

/// All combinations of a grid. The last axis varies fastest.
fn combine(defaults: &BTreeMap<String, String>, grid: &Grid) -> Vec<BTreeMap<String, String>> {
    grid.iter().fold(vec![defaults.clone()], |partial, (name, values)| {
        let set = |known: &BTreeMap<String, String>, value: &String| {
            known.clone().into_iter().chain([(name.clone(), value.clone())]).collect()
        };
        partial.iter().flat_map(|known| values.iter().map(move |value| set(known, value))).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values of `a`, `b` and `c` in each combination.
    fn combinations(field: &str, with: &[&str], sweep: &[&str]) -> Result<Vec<String>, Error> {
        let text = format!("with: {{a: 0, b: 0, c: 0}}\nsteps: []\n{field}");
        let with = with.iter().map(|name| ((*name).to_owned(), "9".to_owned())).collect();
        let source = Source { text, with, ..Source::default() };
        let flags = SweepFlags { axes: sweep.iter().map(|axis| parse_axis(axis).unwrap()).collect() };
        let sweep = Sweep::new(&source, &Scenario::parse(&source, &BTreeMap::new())?, &flags)?;
        let values = |one: &Source| ["a", "b", "c"].map(|name| one.with.get(name).map_or("-", String::as_str)).concat();
        Ok(sweep.iter().flat_map(|sweep| &sweep.combinations).map(values).collect())
    }

    #[test]
    fn combines_the_file_with_the_flags() {
        for (field, with, sweep, expected) in [
            ("", &[][..], &[][..], ""),
            ("", &["c"], &["b=1,2", "a=3,4"], "319 419 329 429"),
            ("sweep: {a: [1, 2]}", &[], &["b=3,4"], "13- 14- 23- 24-"),
            ("sweep: [{a: [1, 2]}, {a: 2, b: no}]", &[], &[], "10- 20- 2no-"),
            ("sweep: {a: [1, 2], b: [3, 4]}", &[], &["a=5"], "5--"),
            ("sweep: {a: [1, 2], b: [3, 4]}", &["a"], &[], ""),
        ] {
            assert_eq!(combinations(field, with, sweep).unwrap().join(" "), expected, "{field} {sweep:?}");
        }
    }

    #[test]
    fn rejects_invalid_sweeps() {
        let long = ["a", "b", "c"].map(|name| format!("{name}={}", ["1"; 100].join(",")));
        for (field, with, sweep) in [
            ("sweep: {a: []}", &[][..], &[][..]),
            ("sweep: [a]", &[], &[]),
            ("sweep: {a: [[1]]}", &[], &[]),
            ("sweep: {d: [1]}", &[], &[]),
            ("", &["a"], &["a=1"]),
            ("", &[], &["a=1", "a=2"]),
            ("", &[], &[&*long[0], &long[1], &long[2]]),
        ] {
            assert!(combinations(field, with, sweep).is_err(), "{field} {with:?}");
        }
    }
}
