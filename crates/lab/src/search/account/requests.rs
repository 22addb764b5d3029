//! Chooses the requests at which plans crash an operator, and those that they fail.

use std::collections::{BTreeMap, BTreeSet};

use fault_hooks::{ApiRequest, FailedResponse, RequestPattern};
use scenario::operator::Operator;
use timeline::Timeline;

/// A request that all plain runs have made.
#[derive(Clone, Debug)]
pub(super) struct Point {
    pub(super) pattern: RequestPattern,
    nth: usize,
}

impl Point {
    /// The value of `--nth`, unless that is the default.
    pub(super) fn nth(&self) -> Option<u32> {
        u32::try_from(self.nth).ok().filter(|nth| *nth > 1)
    }

    /// The pattern and the number, as a command has them.
    pub(super) fn arguments(&self) -> String {
        format!("'{}'{}", self.pattern, self.nth().map(|nth| format!(" --nth {nth}")).unwrap_or_default())
    }

    /// The key of its plan with this response, or with a crash. It has only the parts that merged requests share.
    pub(super) fn key(&self, response: Option<FailedResponse>) -> String {
        match response {
            None => format!("crash {}", shape(self)),
            Some(FailedResponse::TooManyRequests) => format!("429 {} {}", self.pattern.verb, self.pattern.resource),
            Some(response) => format!("{response} {}", shape(self)),
        }
    }

    /// Deletions come first, then creations, and repeated requests last.
    fn rank(&self) -> (usize, usize) {
        (self.nth, ["delete", "create"].iter().position(|verb| self.pattern.verb.starts_with(verb)).unwrap_or(2))
    }
}

/// A fault can wait for no later request.
const NTH_MAX: usize = 10_000;

pub(super) struct Requests<'a> {
    pub(super) operator: &'a Operator,
    pub(super) runs: &'a [Timeline],
}

impl<'a> Requests<'a> {
    pub(super) fn crashes(&self) -> Vec<Point> {
        self.writes(|one| one.pod.is_some() || self.operator.command.is_some())
    }

    /// The responses take turns. 429 comes last and once for each verb and kind, because client libraries handle it.
    pub(super) fn failures(&self) -> Vec<(Point, FailedResponse)> {
        let with = |points: Vec<Point>, response| points.into_iter().map(|point| (point, response)).collect::<Vec<_>>();
        let mut writes = self.writes(|_| true);
        let mut all = in_turns(vec![
            with(writes.clone(), FailedResponse::InternalError),
            with(writes.clone(), FailedResponse::Lost),
            with(self.writes(|one| one.is_conditional), FailedResponse::Conflict),
            with(self.reads(), FailedResponse::InternalError),
        ]);
        let mut kinds = BTreeSet::new();
        writes.retain(|point| kinds.insert((point.pattern.verb.clone(), point.pattern.resource.clone())));
        all.extend(with(writes, FailedResponse::TooManyRequests));
        all
    }

    /// Writes are alike if they follow the same step, have the same shape, and precede writes of the same shape.
    fn writes(&self, counts: impl Fn(&ApiRequest) -> bool) -> Vec<Point> {
        let points = self.points(|one| self.operator.is_work(one) && counts(one));
        let mut seen = BTreeSet::new();
        let mut merged = Vec::new();
        for (index, (request, point)) in points.iter().enumerate() {
            let step = self.runs[0].facts.steps.partition_point(|step| step.at_ms <= request.at_ms);
            if seen.insert((step, shape(point), points.get(index + 1).map(|(_, next)| shape(next)))) {
                merged.push(point.clone());
            }
        }
        merged.sort_by_key(Point::rank);
        merged
    }

    /// The first successful read of each shape. An operator may take its failure for the absence of the object.
    fn reads(&self) -> Vec<Point> {
        let points = self.points(|one| {
            ["get", "list"].contains(&one.verb.as_str()) && one.subresource.is_empty() && !one.is_routine()
        });
        let mut seen = BTreeSet::new();
        let firsts =
            points.into_iter().filter(|(request, point)| request.code == Some(200) && seen.insert(shape(point)));
        firsts.map(|(_, point)| point).collect()
    }

    /// The requests of the first run that all runs have, among those that a fault `counts`.
    fn points(&self, counts: impl Fn(&ApiRequest) -> bool) -> Vec<(&'a ApiRequest, Point)> {
        let counted = |run: &'a Timeline| -> Vec<&'a ApiRequest> {
            let own = run.facts.requests.iter().filter(|one| one.account == self.operator.account);
            own.filter(|one| one.at_ms >= run.facts.began_ms && counts(one)).collect()
        };
        let all: Vec<_> = self.runs.iter().map(counted).collect();
        let mut totals = vec![Counts::default(); all.len()];
        for (total, requests) in totals.iter_mut().zip(&all) {
            requests.iter().for_each(|request| total.add(request));
        }
        // An earlier request belongs to the start of the operator, and may come before the fault.
        let first_step_ms = self.runs[0].facts.steps.first().map_or(0, |step| step.at_ms);
        let mut so_far = Counts::default();
        let mut points = Vec::new();
        for request in &all[0] {
            so_far.add(request);
            let mut pattern = RequestPattern::of(request);
            // Its name differs from run to run.
            if totals.iter().any(|total| total.get(&pattern) == 0) {
                pattern = without_name(request);
            }
            let nth = so_far.get(&pattern);
            if request.at_ms >= first_step_ms && nth <= NTH_MAX && totals.iter().all(|total| total.get(&pattern) >= nth)
            {
                points.push((*request, Point { pattern, nth }));
            }
        }
        points
    }
}

/// The number of requests that each pattern names.
#[derive(Clone, Default)]
struct Counts(BTreeMap<RequestPattern, usize>);

impl Counts {
    fn add(&mut self, request: &ApiRequest) {
        for pattern in BTreeSet::from([RequestPattern::of(request), without_name(request)]) {
            *self.0.entry(pattern).or_default() += 1;
        }
    }

    fn get(&self, pattern: &RequestPattern) -> usize {
        self.0.get(pattern).copied().unwrap_or(0)
    }
}

fn without_name(request: &ApiRequest) -> RequestPattern {
    RequestPattern { name: String::new(), subresource: String::new(), ..RequestPattern::of(request) }
}

/// The pattern without the digits of its name, so that the members of a group are alike.
fn shape(point: &Point) -> RequestPattern {
    RequestPattern { name: point.pattern.name.replace(|one: char| one.is_ascii_digit(), ""), ..point.pattern.clone() }
}

/// The first item of each list, then the second of each, and so on.
pub(super) fn in_turns<T>(lists: Vec<Vec<T>>) -> Vec<T> {
    let mut ranked: Vec<_> = lists.into_iter().flat_map(|list| list.into_iter().enumerate()).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, item)| item).collect()
}

#[cfg(test)]
mod tests {
    use timeline::facts::Facts;

    use super::*;
    use runner::operator::example_requests as requests;

    fn runs(requests: Vec<ApiRequest>) -> [Timeline; 1] {
        [Timeline { facts: Facts { requests, ..Facts::default() }, ..Timeline::default() }]
    }

    #[test]
    fn a_row_of_similar_writes_gets_plans_for_its_first_and_its_last() {
        let runs = runs(requests("1 create p/a-0, 1 create p/a-1, 1 create p/a-2, 1 create p/a-3, 1 create p/b"));
        let points = Requests { operator: &Operator::default(), runs: &runs }.crashes();
        assert_eq!(Vec::from_iter(points.iter().map(|point| &*point.pattern.name)), ["a-0", "a-3", "b"]);
    }

    #[test]
    fn requests_that_could_be_merged_have_the_same_key() {
        let runs = runs(requests("1 create p/a-0, 1 create p/a-1, 1 create p/b"));
        let points = Requests { operator: &Operator::default(), runs: &runs }.crashes();
        let count = |response| points.iter().map(|point| point.key(response)).collect::<BTreeSet<_>>().len();
        assert_eq!([None, Some(FailedResponse::Lost), Some(FailedResponse::TooManyRequests)].map(count), [2, 2, 1]);
    }

    #[test]
    fn a_request_gets_only_the_failures_that_it_could_have() {
        let mut all = requests("1 get s/a, 1 patch s/a, 1 get s/a, 1 patch s/a");
        all[2].code = Some(200);
        all[3].is_conditional = true;
        let failures = Requests { operator: &Operator::default(), runs: &runs(all) }.failures();
        assert_eq!(
            Vec::from_iter(failures.iter().map(|(point, response)| format!("{response} {}", point.arguments()))),
            [
                "500 'patch s/a'",
                "lost 'patch s/a'",
                "409 'patch s/a'",
                "500 'get s/a' --nth 2",
                "500 'patch s/a' --nth 2",
                "lost 'patch s/a' --nth 2",
                "429 'patch s/a'"
            ]
        );
    }
}
